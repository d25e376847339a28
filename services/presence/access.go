package presence

import (
	"github.com/skein-mesh/skein/pkg/apikey"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	presencev1 "github.com/skein-mesh/skein/proto/gen/skein/presence/v1"
)

// access returns the API key scope that each gRPC method requires.
func access() apikey.Rules {
	return apikey.Rules{
		presencev1.PresenceService_List_FullMethodName:     {Scope: apikey.Inspect, Topics: topicsOf},
		presencev1.PresenceService_Count_FullMethodName:    {Scope: apikey.Inspect, Topics: topicsOf},
		presencev1.PresenceService_Watch_FullMethodName:    {Scope: apikey.Inspect, Topics: topicsOf},
		presencev1.PresenceService_IsOnline_FullMethodName: {Scope: apikey.Inspect},

		fleetv1.FleetService_ServiceDesc.ServiceName:     {Scope: apikey.Inspect},
		fleetv1.OverviewService_ServiceDesc.ServiceName:  {Scope: apikey.Inspect},
		fleetv1.RebalanceService_Plan_FullMethodName:     {Scope: apikey.Inspect},
		fleetv1.RebalanceService_Status_FullMethodName:   {Scope: apikey.Inspect},
		fleetv1.RebalanceService_History_FullMethodName:  {Scope: apikey.Inspect},
		fleetv1.RebalanceService_ServiceDesc.ServiceName: {Scope: apikey.Admin},
		adminv1.KeyService_ServiceDesc.ServiceName:       {Scope: apikey.Admin},
		adminv1.ConfigService_ServiceDesc.ServiceName:    {Scope: apikey.Admin},
		adminv1.AdminService_ListMembers_FullMethodName:  {Scope: apikey.Inspect},
		adminv1.AdminService_GetNode_FullMethodName:      {Scope: apikey.Inspect},
		adminv1.AdminService_ServiceDesc.ServiceName:     {Scope: apikey.Admin},

		// The Envoy API is only linked into skein-presence, so these names are no constants.
		"envoy.service.endpoint.v3.EndpointDiscoveryService":    {Scope: apikey.Inspect},
		"envoy.service.discovery.v3.AggregatedDiscoveryService": {Scope: apikey.Inspect},

		meshv1.LoadService_ServiceDesc.ServiceName:  {Scope: apikey.Mesh},
		meshv1.TrackingService_Track_FullMethodName: {Scope: apikey.Mesh},
	}
}

// topicsOf returns the topics in a request.
func topicsOf(request any) []string {
	switch r := request.(type) {
	case interface{ GetTopic() string }:
		return []string{r.GetTopic()}
	case interface{ GetTopics() []string }:
		return r.GetTopics()
	}
	return nil
}
