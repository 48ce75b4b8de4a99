package tiering

import (
	"context"
	"errors"
	"fmt"
	"io"

	"chancery.example/chancery.git/services/lib/storage"
	"chancery.example/chancery.git/tiering/internal/objectstore"
)

// damage reads a whole segment and describes any corruption; empty if it is intact. An error means the result is unknown. It
// respects the read quota (remote.log.manager.fetch.max.bytes.per.second).
func (c *check) damage(ctx context.Context, m *objectstore.SegmentMetadata) (string, error) {
	store := c.server.store
	x, err := store.FetchIndexes(ctx, m)
	if err != nil {
		return corruption(err)
	}
	if err := c.server.settings.limits.fetching.Wait(ctx, m.SizeBytes); err != nil {
		return "", err
	}
	body, err := store.FetchLogSegment(ctx, m, 0, m.SizeBytes)
	if err != nil {
		return corruption(err)
	}
	var sums storage.Checksummer
	_, err = io.Copy(&sums, body)
	if err = errors.Join(err, body.Close()); err != nil {
		return corruption(err)
	}
	blocks, _ := sums.Sums()
	if len(blocks) != len(x.BlockCRCs) {
		return fmt.Sprintf("%d blocks of 1 MiB, expected %d", len(blocks), len(x.BlockCRCs)), nil
	}
	for i, crc := range blocks {
		if crc != x.BlockCRCs[i] {
			return fmt.Sprintf("the checksum of the MiB at %d is wrong", i*objectstore.BlockBytes), nil
		}
	}
	return "", nil
}

// corruption separates errors that show an object is damaged from inconclusive ones.
func corruption(err error) (string, error) {
	if errors.Is(err, objectstore.ErrCorrupt) {
		return err.Error(), nil
	}
	return "", err
}
