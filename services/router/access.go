package router

import (
	"github.com/skein-mesh/skein/pkg/apikey"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	presencev1 "github.com/skein-mesh/skein/proto/gen/skein/presence/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// access returns the required scope of each method.
func access() apikey.Rules {
	return apikey.Rules{
		routerv1.RouterService_Publish_FullMethodName:       {Scope: apikey.Publish, Topics: topicsOf},
		routerv1.RouterService_PublishBatch_FullMethodName:  {Scope: apikey.Publish, Topics: topicsOf},
		routerv1.RouterService_Subscribe_FullMethodName:     {Scope: apikey.Subscribe, Topics: topicsOf},
		routerv1.RouterService_History_FullMethodName:       {Scope: apikey.Subscribe, Topics: topicsOf},
		routerv1.RouterService_Disconnect_FullMethodName:    {Scope: apikey.Disconnect},
		routerv1.RouterService_CloseChannels_FullMethodName: {Scope: apikey.Disconnect, Topics: topicsOf},

		routerv1.OutboxService_PublishInOrder_FullMethodName: {Scope: apikey.Publish, Topics: topicsOf},
		routerv1.OutboxReaderService_CheckIn_FullMethodName:  {Scope: apikey.AnyKey},

		presencev1.PresenceService_List_FullMethodName:     {Scope: apikey.Inspect, Topics: topicsOf},
		presencev1.PresenceService_Count_FullMethodName:    {Scope: apikey.Inspect, Topics: topicsOf},
		presencev1.PresenceService_Watch_FullMethodName:    {Scope: apikey.Inspect, Topics: topicsOf},
		presencev1.PresenceService_IsOnline_FullMethodName: {Scope: apikey.Inspect},

		adminv1.KeyService_ServiceDesc.ServiceName:          {Scope: apikey.Admin},
		adminv1.ConfigService_ServiceDesc.ServiceName:       {Scope: apikey.Admin},
		adminv1.AdminService_ListMembers_FullMethodName:     {Scope: apikey.Inspect},
		adminv1.AdminService_GetNode_FullMethodName:         {Scope: apikey.Inspect},
		adminv1.AdminService_ListConnections_FullMethodName: {Scope: apikey.Inspect},
		adminv1.AdminService_GetConnection_FullMethodName:   {Scope: apikey.Inspect},
		adminv1.AdminService_TracePublish_FullMethodName:    {Scope: apikey.Inspect, Topics: topicsOf},
		adminv1.AdminService_ListTopics_FullMethodName:      {Scope: apikey.Inspect, Topics: topicsOf},
		adminv1.AdminService_ServiceDesc.ServiceName:        {Scope: apikey.Admin},

		meshv1.MeshService_ServiceDesc.ServiceName:        {Scope: apikey.Mesh},
		meshv1.HandlerCallService_ServiceDesc.ServiceName: {Scope: apikey.Mesh},
		meshv1.HandlerLoadService_ServiceDesc.ServiceName: {Scope: apikey.Mesh},
		meshv1.EdgeListService_ServiceDesc.ServiceName:    {Scope: apikey.Mesh},
		handlerv1.EventService_ServiceDesc.ServiceName:    {Scope: apikey.Mesh},
		handlerv1.ChannelHandler_ServiceDesc.ServiceName:  {Scope: apikey.Mesh},
	}
}

// topicsOf returns the topics of a request. It returns none if the request is not limited
// to certain topics.
func topicsOf(request any) []string {
	switch r := request.(type) {
	case interface {
		GetMessages() []*routerv1.PublishRequest
	}:
		topics := make([]string, len(r.GetMessages()))
		for i, m := range r.GetMessages() {
			topics[i] = m.GetTopic()
		}
		return topics
	case *routerv1.SubscribeRequest:
		patterns := make([]string, len(r.GetTopics()))
		for i, t := range r.GetTopics() {
			patterns[i] = t.GetPattern()
		}
		return patterns
	case *adminv1.ListTopicsRequest:
		return []string{apikey.Prefix(r.GetPrefix())}
	case interface{ GetTopic() string }:
		return []string{r.GetTopic()}
	case *presencev1.CountRequest:
		return r.GetTopics()
	}
	return nil
}
