package storagerpc

import (
	"context"

	"chancery.example/chancery.git/services/cluster/storage"
)

// Direct is the client of a node that runs in the caller's process, under another identity. Records go to and from the node itself. All
// other calls still take the node's port, where the caller's certificate decides whether it may make them.
type Direct struct {
	*Client
	Node storage.Node
}

// Append implements storage.Node. The records stay in the caller's buffers until they are written, so they take none of the memory that the
// node has for the appends of other processes.
func (d Direct) Append(req *storage.AppendRequest, done func(*storage.AppendResult)) {
	d.Node.Append(req, done)
}

// Fetch implements storage.Node.
func (d Direct) Fetch(ctx context.Context, req *storage.FetchRequest) (*storage.FetchResult, error) {
	return d.Node.Fetch(ctx, req)
}
