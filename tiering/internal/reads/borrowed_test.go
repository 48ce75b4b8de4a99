package reads

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/coldread"
)

func TestSegmentsOfOtherOwnersLeaveTheCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		once := uuid.UUID{1}
		often := uuid.UUID{2}
		var b borrowed
		read := func(id uuid.UUID) {
			b.touch([]coldread.Segment{{SegmentMetadata: &objectstore.SegmentMetadata{ID: id}}})
		}
		ctx, cancel := context.WithTimeout(t.Context(), borrowedTime*11/4)
		defer cancel()
		read(once)
		go func() {
			for range 5 {
				read(often)
				time.Sleep(borrowedTime / 2)
			}
		}()
		var forgotten []uuid.UUID
		b.expire(ctx, func(segments ...*objectstore.SegmentMetadata) {
			for _, s := range segments {
				forgotten = append(forgotten, s.ID)
			}
		})
		if !slices.Equal(forgotten, []uuid.UUID{once}) {
			t.Errorf("got %v forgotten, want only the segment that was read once", forgotten)
		}
	})
}
