package node

import (
	"context"
	"time"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/storaged/internal/share"
)

// shareMetadataWait bounds the wait for the sender's metadata, which may hold newer group configs.
const shareMetadataWait = 500 * time.Millisecond

// serveShares must precede the listener that ends waits for an image, so that those requests see the image's group configs.
func (n *Node) serveShares() {
	n.shares = share.NewManager(share.Config{
		Clock:    n.replicas.Env().Clock,
		Services: n.o.Share, Find: n.find, Image: n.replicas.Applied, Node: n.replicas.Config, Codecs: n.replicas.Env().Codecs, Logger: n.o.Logger,
	})
	n.replicas.OnApplied(n.shares.ImageApplied)
	n.replicas.Schedule(share.IdleInterval, n.shares.UnloadIdle)
}

// Shares returns the node's share-partitions, which must be closed before the replica set stops.
func (n *Node) Shares() *share.Manager { return n.shares }

func (n *Node) shareFetch(ctx context.Context, req *storage.FetchRequest) *storage.FetchResult {
	n.await(ctx, req.MetadataOffset, shareMetadataWait)
	res := n.shares.Fetch(ctx, req)
	n.countFetch(req, res)
	return res
}

// ShareAcknowledge implements storage.Shares.
func (n *Node) ShareAcknowledge(ctx context.Context, req *storagev1.ShareAcknowledgeRequest) (*storagev1.ShareAcknowledgeResponse, error) {
	n.await(ctx, req.GetMetadataOffset(), shareMetadataWait)
	return n.shares.Acknowledge(ctx, req), nil
}

// ShareForget implements storage.Shares.
func (n *Node) ShareForget(_ context.Context, req *storagev1.ShareForgetRequest) (*storagev1.ShareForgetResponse, error) {
	n.shares.Forget(req)
	return &storagev1.ShareForgetResponse{}, nil
}
