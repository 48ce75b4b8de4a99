package node

import (
	"context"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// DescribeMirror is part of storage.Node.
func (*Node) DescribeMirror(context.Context, *storagev1.DescribeMirrorRequest) (*storagev1.DescribeMirrorResponse, error) {
	return nil, errcode.UnsupportedVersion.Err()
}

// EndMirror is part of storage.Node.
func (*Node) EndMirror(context.Context, *storagev1.EndMirrorRequest) (*storagev1.EndMirrorResponse, error) {
	return nil, errcode.UnsupportedVersion.Err()
}
