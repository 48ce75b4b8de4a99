package segmentstore

import (
	"bytes"
	"context"
	"errors"
	"net"
	"slices"
	"syscall"
	"time"

	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentobject"
)

// Stores that speak S3 differ in what an upload may use: parts, checksums, If-None-Match. Once a store has refused an upload, this file
// finds out by trial what it takes, and remembers that for a while.

// uploadMode is the set of optional store features that an upload uses.
type uploadMode struct {
	multipart, ifAbsent bool
	checksums           blob.Checksums
}

// fallbacks returns the mode itself, then those with fewer features, best first. Keys are unique, so checksums matter more than
// If-None-Match.
func (u uploadMode) fallbacks() []uploadMode {
	var modes []uploadMode
	for _, multipart := range slices.Compact([]bool{u.multipart, false}) {
		for checksums := u.checksums; checksums <= blob.NoChecksums; checksums++ {
			for _, ifAbsent := range slices.Compact([]bool{u.ifAbsent, false}) {
				modes = append(modes, uploadMode{multipart, ifAbsent, checksums})
			}
		}
	}
	return modes
}

// fallback is a mode that the store was found to need.
type fallback struct {
	mode    uploadMode
	expires time.Time
}

// fallbackLifetime is how long uploads go without a feature before it is tried again: the store, or a proxy in front of it, may
// have been repaired.
const fallbackLifetime = time.Hour

// upload stores an object. If the store lacks a feature, this and later uploads go without it.
func (m *Manager) upload(ctx context.Context, s *objectstore.SegmentMetadata, o blob.PutObject, blocks []uint32) error {
	learned := &m.smallUploads
	mode := uploadMode{checksums: m.config.Checksums, ifAbsent: m.config.IfAbsent}
	if s.SizeBytes > m.config.PutMaxBytes {
		learned = &m.largeUploads
		_, mode.multipart = m.store.(blob.Multipart)
	}
	if known := learned.Load(); known != nil && time.Now().Before(known.expires) {
		mode = known.mode
	}
	err := m.uploadAs(ctx, mode, s.Topic, o, blocks)
	if !mayLackFeature(err) {
		return err
	}
	next := m.negotiate(ctx, *s, mode)
	if next == mode {
		return err
	}
	if before := learned.Swap(&fallback{next, time.Now().Add(fallbackLifetime)}); before == nil || before.mode != next {
		m.deps.Logger.Warn("the object store lacks a feature; uploads continue without it",
			"multipart", next.multipart, "checksums", next.checksums.String(), "if_none_match", next.ifAbsent, "error", err)
	}
	return m.uploadAs(ctx, next, s.Topic, o, blocks)
}

// confirmations is how often a lesser mode must be found again before it is used.
const confirmations = 2

// negotiate returns the best mode in which the store takes a tiny object, or the given one if that cannot be found out. Error
// codes differ too much between stores to tell which feature is missing, or whether the refusal is a passing one. So a feature
// counts as missing only if it is refused again after uploads without it have succeeded.
func (m *Manager) negotiate(ctx context.Context, s objectstore.SegmentMetadata, mode uploadMode) uploadMode {
	var keys []string
	defer func() { m.DeleteObjects(ctx, keys) }()
	probe := func(mode uploadMode) error {
		// Under a segment's key, so that the sweeper deletes what a crash or a failed deletion leaves.
		s.ID = uuid.Random()
		key := m.config.Layout.Key(m.config.Prefix, m.config.ClusterID, &s)
		body := []byte("probe")
		o := blob.PutObject{Key: key, Body: bytes.NewReader(body), Bytes: int64(len(body)), CRC32C: segmentobject.Checksum(body)}
		err := m.uploadAs(ctx, mode, s.Topic, o, nil)
		if !errors.Is(err, blob.ErrUnsupported) {
			keys = append(keys, key)
		}
		return err
	}
	best := firstAccepted(mode, probe)
	for range confirmations {
		// Two successes in a row rule out a store that refuses every other request, whatever its headers.
		if best == mode || probe(best) != nil || firstAccepted(mode, probe) != best {
			return mode
		}
	}
	return best
}

// firstAccepted returns the best of a mode's fallbacks for which probe succeeds, or else the mode itself.
func firstAccepted(mode uploadMode, probe func(uploadMode) error) uploadMode {
	for _, next := range mode.fallbacks() {
		err := probe(next)
		if err == nil {
			return next
		}
		if !errors.Is(err, blob.ErrUnsupported) {
			break
		}
	}
	return mode
}

func (m *Manager) uploadAs(ctx context.Context, mode uploadMode, topic string, o blob.PutObject, blocks []uint32) (err error) {
	o.IfAbsent = mode.ifAbsent
	o.Checksums = mode.checksums
	requests := int64(1)
	if store, ok := m.store.(blob.Multipart); ok && mode.multipart {
		requests = 2 + (o.Bytes-1)/m.partBytes(o.Bytes) + 1
		err = m.putParts(ctx, store, o, blocks)
	} else {
		err = m.put(ctx, o)
	}
	if err == nil {
		m.metrics.chargeTopic(topic, "put", o.Bytes, requests)
	}
	return err
}

// mayLackFeature reports whether an upload may have failed for its headers. A store that refuses those may close the connection while
// the body is being sent.
func mayLackFeature(err error) bool {
	hungUp := errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, net.ErrClosed)
	return hungUp || errors.Is(err, blob.ErrUnsupported)
}
