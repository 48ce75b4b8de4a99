package coldread

import (
	"testing"

	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/services/kafka/uuid"
)

func TestTinyBlocksAreBoundedInNumber(t *testing.T) {
	const blockBytes = 70
	m := newMemory(1<<20, func(*block) {})
	for range 10_000 {
		if !m.reserve(blockBytes) {
			t.Fatal("there is no room for a block")
		}
		m.keep(&block{key: blockKey{segment: uuid.Random()}, data: make(mem.SliceBuffer, blockBytes)})
	}
	if got := len(m.blocks); got < 50 || got > 100 {
		t.Errorf("a cache of 1 MiB has %d blocks, want 50 to 100", got)
	}
}
