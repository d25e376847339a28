package node

import (
	"context"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/skein-mesh/skein/internal/telemetry"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
)

// Sampling returns which messages begin a trace.
func (n *Node) Sampling() *adminv1.Sampling {
	s := n.telemetry.Sampling
	sampling := &adminv1.Sampling{Exported: n.telemetry.Tracer.Records(), Ratio: s.Ratio()}
	for _, r := range s.Topics() {
		topics := &adminv1.TopicRatio{Topics: r.Topics, Ratio: r.Ratio}
		if !r.Until.IsZero() {
			topics.Until = timestamppb.New(r.Until)
		}
		sampling.Topics = append(sampling.Topics, topics)
	}
	return sampling
}

// SetSampling changes which messages begin a trace as the operator by requests, and logs
// that.
func (n *Node) SetSampling(ctx context.Context, req *adminv1.SetSamplingRequest, by string) (*adminv1.Sampling, error) {
	d, err := CheckSampling(req)
	if err != nil {
		return nil, err
	}

	log := n.telemetry.Log.With("topics", req.GetTopics(), "by", by)
	if req.Ratio == nil {
		n.telemetry.Sampling.Reset(req.GetTopics())
		log.WarnContext(ctx, "sampling of topics reset to the configuration")
		return n.Sampling(), nil
	}

	if err := n.telemetry.Sampling.Set(req.GetTopics(), req.GetRatio(), d); err != nil {
		return nil, err
	}
	log.WarnContext(ctx, "sampling of topics changed", "ratio", req.GetRatio(), "for", d.String())
	return n.Sampling(), nil
}

// CheckSampling validates a change of the sampling, and returns its duration.
func CheckSampling(req *adminv1.SetSamplingRequest) (time.Duration, error) {
	if err := (telemetry.TopicRatio{Topics: req.GetTopics(), Ratio: req.GetRatio()}).Validate(); err != nil {
		return 0, err
	}
	return lasting("a temporary ratio", req.GetDuration())
}
