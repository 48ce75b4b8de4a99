package tieringclient

import (
	"context"

	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
)

// Locate asks the owner for the segments of a read, waiting as Read does.
func (c *Client) Locate(ctx context.Context, req *tieringv1.ReadRequest) (resp *tieringv1.LocateResponse, _ error) {
	err := c.ask(ctx, req.GetTopicId(), req.GetPartition(), func(ctx context.Context, to target) (err error) {
		req.MetadataOffset = to.metadataOffset
		resp, err = tieringv1.NewPeersClient(to.conn).Locate(ctx, req)
		return err
	})
	return resp, err
}

// FindAborted asks the owner for the transactions of a read that were aborted after its segments, waiting as Read does.
func (c *Client) FindAborted(ctx context.Context, req *tieringv1.FindAbortedRequest) (resp *tieringv1.FindAbortedResponse, _ error) {
	err := c.ask(ctx, req.GetRead().GetTopicId(), req.GetRead().GetPartition(), func(ctx context.Context, to target) (err error) {
		req.Read.MetadataOffset = to.metadataOffset
		resp, err = tieringv1.NewPeersClient(to.conn).FindAborted(ctx, req)
		return err
	})
	return resp, err
}

// Upload has an instance that InZone has picked copy a segment. It makes one attempt.
func (c *Client) Upload(ctx context.Context, id int32, req *tieringv1.UploadRequest) (resp *tieringv1.UploadResponse, _ error) {
	err := c.askPicked(ctx, id, func(ctx context.Context, to target) (err error) {
		req.MetadataOffset = to.metadataOffset
		resp, err = tieringv1.NewPeersClient(to.conn).Upload(ctx, req)
		return err
	})
	return resp, err
}

// Pack has an instance copy batches for a recovery point. It makes one attempt.
func (c *Client) Pack(ctx context.Context, id int32, req *tieringv1.PackRequest) (resp *tieringv1.PackResponse, _ error) {
	err := c.askPicked(ctx, id, func(ctx context.Context, to target) (err error) {
		resp, err = tieringv1.NewPeersClient(to.conn).Pack(ctx, req)
		return err
	})
	return resp, err
}

// askPicked makes one call to an instance that need not own anything. The call ends when the instance is no longer usable.
func (c *Client) askPicked(ctx context.Context, id int32, question question) error {
	return c.askWhile(ctx, c.config.Image(), id, question, func(image metadata.Reader) bool {
		return usable(image, c.config.Self, image.Service(metadata.Tiering, id))
	})
}
