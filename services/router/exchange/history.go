package exchange

import (
	"context"

	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/topiclog"
)

// ReadHistory returns messages of a topic. If another router owns the topic, it returns the id
// of that router. If the owner or its history is not known yet, all results are empty, and the
// caller tries again. An error is that of the store.
func (x *Exchange) ReadHistory(ctx context.Context, req *meshv1.ReadHistoryRequest) (page *meshv1.ReadHistoryResponse, owner string, err error) {
	var read topiclog.Reader
	x.inGroup(ring.Group(req.GetTopic()), func() { owner, read = x.owners.Ring.Owner(req.GetTopic()), x.logs.Read(req) })
	if owner != x.opts.ID {
		return nil, owner, nil
	}
	if read != nil {
		page, err = read(ctx)
	}
	return page, "", err
}

// History is [Exchange.ReadHistory] for histories in memory, whose reads neither wait nor fail.
func (x *Exchange) History(req *meshv1.ReadHistoryRequest) (page *meshv1.ReadHistoryResponse, owner string) {
	page, owner, _ = x.ReadHistory(context.Background(), req) //nolint:forbidigo // the signature has no context
	return page, owner
}
