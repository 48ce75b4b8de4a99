package clusterview

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/rpc/controllerclient"
)

// controllerTimeout bounds the calls that record a marker or the conversion.
const controllerTimeout = 10 * time.Second

// AskController returns when the image has the outcome of a request.
func (s *View) AskController(ctx context.Context, req *kmsg.IncrementalAlterConfigsRequest) error {
	ctx, cancel := context.WithTimeout(ctx, controllerTimeout)
	defer cancel()
	if err := s.alterConfigs(ctx, req); err != nil {
		return err
	}
	offset, err := s.committedOffset(ctx)
	if err != nil {
		return err
	}
	return s.Await(ctx, offset)
}

// committedOffset returns the end of the metadata. Released controllers have no call for that, so it asks for a backup of what is
// newer than any offset, and gets an empty one with the offset.
func (s *View) committedOffset(ctx context.Context) (int64, error) {
	resp, err := s.controller.Backup(ctx, math.MaxInt64)
	return resp.GetOffset(), err
}

// Request sends a request to the controller in the instance's own name. The sender has seen the metadata up to an offset.
func (s *View) Request(ctx context.Context, req kmsg.Request, metadataOffset int64) (kmsg.Response, error) {
	return s.controller.Request(ctx, req, controllerclient.Sender{MetadataOffset: metadataOffset, Trusted: true})
}

func (s *View) alterConfigs(ctx context.Context, req *kmsg.IncrementalAlterConfigsRequest) error {
	resp, err := s.Request(ctx, req, s.Applied().Offset())
	if err != nil {
		return err
	}
	refusals, err := mirror.Refusals(req, resp)
	if err != nil {
		return err
	}
	return errors.Join(refusals...)
}
