// Package inspect finds the objects of a partition that the store has lost, or does not serve.
//
// It owns what counts as a fault, which objects a check reads, and when a partition is checked or repaired next. It must never change
// the store or a shard, nor take the lack of an answer for a loss or for a proof.
package inspect

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/remoteindex"
)

// Part is what is read of an object. From 0 on it is the number of a block, which is read with the indexes.
type Part int64

const (
	// Footer shows that the object is there, and has its segment's id and length.
	Footer Part = -1
	// Whole is the indexes and every block.
	Whole Part = -2
)

// KindOf returns the fault that a failed read shows; it is empty if the error says nothing about the object.
func KindOf(err error) report.FaultKind {
	switch {
	case errors.Is(err, objectstore.ErrNotFound):
		return report.ObjectMissing
	case remoteindex.IsLost(err):
		return report.ObjectDamaged
	case errors.Is(err, objectstore.ErrArchived):
		return report.ObjectArchived
	case objectstore.IsRefusal(err):
		return report.ObjectUnreadable
	}
	return ""
}

// Reader reads objects past all caches.
type Reader struct {
	Store objectstore.Manager
	// Quota is remote.log.manager.fetch.max.bytes.per.second.
	Quota *ratelimit.Limiter
}

// Verify reads a part of a segment's object. With an error it returns the smallest part that shows the same again.
func (r Reader) Verify(ctx context.Context, m *objectstore.SegmentMetadata, part Part) (Part, error) {
	at, err := r.verifyOnce(ctx, m, part)
	if errors.Is(err, objectstore.ErrCorrupt) { // Damage in transit must not condemn an object.
		return r.verifyOnce(ctx, m, part)
	}
	return at, err
}

func (r Reader) verifyOnce(ctx context.Context, m *objectstore.SegmentMetadata, part Part) (Part, error) {
	if part == Footer {
		return Footer, r.Store.CheckFooter(ctx, m)
	}
	block := max(part, 0)
	x, err := r.Store.FetchIndexes(ctx, m)
	if err != nil {
		return block, err
	}
	start := int64(block) * objectstore.BlockBytes
	end := m.SizeBytes
	if part != Whole {
		end = min(end, start+objectstore.BlockBytes)
	}
	if err := r.Quota.Wait(ctx, end-start); err != nil {
		return block, err
	}
	body, err := r.Store.FetchLogSegment(ctx, m, start, end)
	if err != nil {
		return block, err
	}
	defer body.Close()
	for at := start; at < end; at += objectstore.BlockBytes {
		sum := crc32.New(crc32.MakeTable(crc32.Castagnoli))
		if _, err := io.CopyN(sum, body, min(end-at, objectstore.BlockBytes)); err != nil {
			return block, err
		}
		if sum.Sum32() != x.BlockCRCs[block] {
			return block, fmt.Errorf("%w: the checksum of the MiB at %d is wrong", objectstore.ErrCorrupt, at)
		}
		block++
	}
	return part, nil
}
