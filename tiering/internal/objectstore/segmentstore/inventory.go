package segmentstore

import (
	"cmp"
	"context"
	"fmt"

	"chancery.example/chancery.git/services/extensions/recovery"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentobject"
)

// DeleteLogSegmentData deletes the objects of segments, in batches.
func (m *Manager) DeleteLogSegmentData(ctx context.Context, segments []*objectstore.SegmentMetadata) []error {
	keys := make([]string, len(segments))
	for i, s := range segments {
		key, err := m.ObjectKey(s)
		if err != nil {
			// Without custom metadata, use the key that a copy would get now.
			key = m.config.Layout.Key(m.config.Prefix, m.config.ClusterID, s)
		}
		keys[i] = key
	}
	return m.DeleteObjects(ctx, keys)
}

// DeleteObjects deletes objects by their keys.
func (m *Manager) DeleteObjects(ctx context.Context, keys []string) []error {
	return m.Delete(ctx, keys)
}

// ObjectKey returns the key of a segment's object.
func (m *Manager) ObjectKey(s *objectstore.SegmentMetadata) (string, error) {
	return m.config.Layout.KeyOf(m.config.Prefix, m.config.ClusterID, m.moves(), s)
}

func (m *Manager) moves() recovery.Moves {
	if m.deps.Moves == nil {
		return nil
	}
	return m.deps.Moves()
}

// checkNotMoved refuses a prefix of the original in a cluster that was restored from a copy. The objects there would pass for orphans,
// and new ones would be looked for in the copy.
func (m *Manager) checkNotMoved(prefix string) error {
	if to := m.moves().Resolve(prefix); to != prefix {
		return fmt.Errorf("%w: this cluster was restored from the copy under %q, and cannot use the original's prefix %q", objectstore.ErrRejected, to, prefix)
	}
	return nil
}

// ListObjects lists the objects of a scope.
func (m *Manager) ListObjects(ctx context.Context, scope objectstore.Scope, visit func(objectstore.Object) error) error {
	keys := m.config.Prefix
	if scope.Former != nil {
		keys = *scope.Former
		if err := segmentobject.CheckPrefix(keys); err != nil {
			return &objectstore.Error{Kind: objectstore.ErrRejected, Op: "list", Key: keys, Err: err}
		}
	}
	if err := m.checkNotMoved(keys); err != nil {
		return err
	}
	prefix := segmentobject.Root(keys, m.config.ClusterID)
	if !scope.TopicID.IsZero() && scope.Partition != objectstore.AllPartitions {
		prefix = m.config.Layout.ListPrefix(keys, m.config.ClusterID, scope.TopicID, scope.Partition)
	}
	return m.List(ctx, cmp.Or(scope.Folder, prefix), func(page []blob.Info) error {
		for _, info := range page {
			o := objectstore.Object{Key: info.Key, Prefix: keys, SizeBytes: info.Bytes, LastModified: info.LastModified, StorageClass: info.StorageClass}
			if s, ok := segmentobject.ParseKey(keys, m.config.ClusterID, info.Key); ok {
				o.Segment = s
			} else if x, ok := segmentobject.ParseIndexKey(keys, m.config.ClusterID, info.Key); ok {
				o.Index = x
				x.SizeBytes = int32(info.Bytes)
			}
			if !inScope(scope, o) {
				continue
			}
			if err := visit(o); err != nil {
				return err
			}
		}
		return nil
	})
}

func inScope(scope objectstore.Scope, o objectstore.Object) bool {
	var of kafka.TopicIDPartition
	if o.Segment != nil {
		of = kafka.TopicIDPartition{TopicID: o.Segment.TopicID, Partition: o.Segment.Partition}
	} else if o.Index != nil {
		of = o.Index.Partition
	}
	return scope.TopicID.IsZero() || of.TopicID == scope.TopicID && (scope.Partition == objectstore.AllPartitions || of.Partition == scope.Partition)
}
