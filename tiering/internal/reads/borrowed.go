package reads

import (
	"context"
	"sync"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/coldread"
)

// borrowedTime is how long another owner's segment stays cached after its last read. Only the owner learns of a deletion, and
// deleted records must not stay in the other instances' disk caches for good.
const borrowedTime = time.Hour

// borrowed holds when the segments of other owners were last read. It is safe for concurrent use.
type borrowed struct {
	mu     sync.Mutex
	readAt map[uuid.UUID]time.Time
}

func (b *borrowed) touch(segments []coldread.Segment) {
	now := time.Now()
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.readAt == nil {
		b.readAt = map[uuid.UUID]time.Time{}
	}
	for _, s := range segments {
		b.readAt[s.ID] = now
	}
}

// expire has the segments forgotten that are no longer read, until the context ends.
func (b *borrowed) expire(ctx context.Context, forget func(...*objectstore.SegmentMetadata)) {
	for lifecycle.Sleep(ctx, borrowedTime/10) == nil {
		var idle []*objectstore.SegmentMetadata
		b.mu.Lock()
		for id, at := range b.readAt {
			if time.Since(at) >= borrowedTime {
				idle = append(idle, &objectstore.SegmentMetadata{ID: id})
				delete(b.readAt, id)
			}
		}
		b.mu.Unlock()
		forget(idle...)
	}
}
