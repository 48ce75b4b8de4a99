package tiering

import (
	"context"

	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
)

// peers is the gRPC service for other instances.
type peers struct {
	tieringv1.UnimplementedPeersServer
	s *Server
}

// Locate is part of the Peers service.
func (g peers) Locate(ctx context.Context, req *tieringv1.ReadRequest) (*tieringv1.LocateResponse, error) {
	return g.s.reads.Locate(ctx, req)
}

// FindAborted is part of the Peers service.
func (g peers) FindAborted(ctx context.Context, req *tieringv1.FindAbortedRequest) (*tieringv1.FindAbortedResponse, error) {
	return g.s.reads.FindAborted(ctx, req)
}

// Upload is part of the Peers service.
func (g peers) Upload(ctx context.Context, req *tieringv1.UploadRequest) (*tieringv1.UploadResponse, error) {
	return g.s.passes.Upload(ctx, req)
}

// Pack is part of the Peers service.
func (g peers) Pack(ctx context.Context, req *tieringv1.PackRequest) (*tieringv1.PackResponse, error) {
	return g.s.points.Pack(ctx, req)
}
