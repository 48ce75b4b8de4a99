package segmentstore

import (
	"context"

	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentobject"
)

// PlaceIndex implements objectstore.IndexStore.
func (m *Manager) PlaceIndex(o *remotelog.IndexObject) {
	o.Layout = int8(m.config.Layout)
	o.Prefix = m.config.Prefix
}

// IndexKey implements objectstore.IndexStore.
func (m *Manager) IndexKey(o *remotelog.IndexObject) string {
	return segmentobject.IndexKey(m.moves().Resolve(o.Prefix), m.config.ClusterID, o)
}

// PutIndex implements objectstore.IndexStore.
func (m *Manager) PutIndex(ctx context.Context, o *remotelog.IndexObject, data []byte) error {
	if err := m.checkNotMoved(o.Prefix); err != nil {
		return err
	}
	return m.Put(ctx, m.IndexKey(o), data)
}

// FetchIndex implements objectstore.IndexStore. Damage in transit must not condemn an object, so a corrupt one is read again.
func (m *Manager) FetchIndex(ctx context.Context, o *remotelog.IndexObject) (remotelog.Rows, error) {
	key := m.IndexKey(o)
	var damage error
	for range 2 {
		data, err := m.Get(ctx, key, 0, int64(o.SizeBytes))
		if err != nil {
			return remotelog.Rows{}, objectstore.ExplainRefusal(ctx, m.lane, key, err)
		}
		rows, err := o.Decode(data)
		if err == nil {
			return rows, nil
		}
		damage = err
	}
	return remotelog.Rows{}, &objectstore.Error{Kind: objectstore.ErrCorrupt, Op: "get", Key: key, Err: damage}
}

// ListIndexed implements objectstore.IndexStore.
func (m *Manager) ListIndexed(ctx context.Context, o *remotelog.IndexObject, visit func(objectstore.Object) error) error {
	prefix := m.moves().Resolve(o.SegmentPrefix)
	return m.ListObjects(ctx, objectstore.Scope{TopicID: o.Partition.TopicID, Partition: o.Partition.Partition, Former: &prefix}, visit)
}
