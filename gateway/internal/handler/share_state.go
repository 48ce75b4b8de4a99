package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/sharestate"
	"chancery.example/chancery.git/services/rpc/sharestateclient"
)

// shareState serves the share coordinator's APIs (83 to 87). As in Kafka, a request without a group gets an empty response.
func (h *Handlers) shareState(ctx context.Context, r *Request, q kmsg.Request) (kmsg.Response, error) {
	var results []sharestate.Entry
	if group, entries := sharestate.ParseRequest(q); group != "" && len(entries) > 0 {
		h.shardTopic(ctx, r, metadata.ShareShard)
		results = sharestateclient.Client{Image: h.Image, Coordinators: h.Coordinator}.Do(ctx, kmsg.Key(r.Key), group, entries)
	}
	return sharestate.NewResponse(kmsg.Key(r.Key), results), nil
}
