package storagerpc

import (
	"context"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/cluster/storage"
)

// The numbers of FetchFrame.share, and of FetchPartitionResult.acquired and withheld_bytes.
const (
	shareField    = 30
	acquiredField = 30
	withheldField = 31
)

// ShareAcknowledge implements storage.Shares.
func (c *Client) ShareAcknowledge(ctx context.Context, req *storagev1.ShareAcknowledgeRequest) (*storagev1.ShareAcknowledgeResponse, error) {
	return c.small.ShareAcknowledge(ctx, req)
}

// ShareForget implements storage.Shares.
func (c *Client) ShareForget(ctx context.Context, req *storagev1.ShareForgetRequest) (*storagev1.ShareForgetResponse, error) {
	return c.control.ShareForget(ctx, req)
}

func appendShare(b []byte, share *storagev1.ShareFetch) ([]byte, error) {
	if share == nil {
		return b, nil
	}
	b = protowire.AppendVarint(protowire.AppendTag(b, shareField, protowire.BytesType), uint64(proto.Size(share)))
	return proto.MarshalOptions{}.MarshalAppend(b, share)
}

func decodeShare(b []byte, req *storage.FetchRequest) error {
	if req.Share == nil {
		req.Share = &storagev1.ShareFetch{}
	}
	return proto.UnmarshalOptions{Merge: true, DiscardUnknown: true}.Unmarshal(b, req.Share)
}

func appendAcquired(b []byte, ranges []storage.AcquiredRange) []byte {
	for _, r := range ranges {
		var mark int
		b, mark = openNested(b, acquiredField)
		b = appendNumber(b, 1, uint64(r.FirstOffset))
		b = appendNumber(b, 2, uint64(r.LastOffset))
		b = appendNumber(b, 3, uint64(r.DeliveryCount))
		b = closeNested(b, mark)
	}
	return b
}

// acquiredDecoder reads one AcquiredRange.
type acquiredDecoder storage.AcquiredRange

func (d *acquiredDecoder) number(field protowire.Number, v uint64) {
	switch field {
	case 1:
		d.FirstOffset = int64(v)
	case 2:
		d.LastOffset = int64(v)
	case 3:
		d.DeliveryCount = int16(v)
	}
}

func (d *acquiredDecoder) bytes(protowire.Number, []byte) error { return nil }
