package fairqueue

import (
	"encoding/binary"
	"math/bits"
	"slices"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
)

// Path is the disks and followers that a request waits for. One that is slow or hangs gets its own window (group.go), so that it
// does not stop a tenant's requests for the others.
type Path struct {
	// Each member sets one bit. Two that have the same bit merely share a window.
	disks, followers uint64
	jitter           time.Duration
}

// storeJitter covers the difference between a read from tiering's cache and one from the store.
const storeJitter = 100 * time.Millisecond

// StorePath is that of reads from the remote tier.
func StorePath() Path { return Path{jitter: storeJitter} }

// AddDisk adds the log directory in which a node has a partition.
func (p *Path) AddDisk(partition *metadata.Partition, node int32) {
	i := slices.Index(partition.Replicas, node)
	if i >= 0 && i < len(partition.Directories) {
		p.disks |= 1 << (binary.BigEndian.Uint64(partition.Directories[i][8:]) % 64)
	}
}

// AddFollowers adds a partition's in-sync replicas.
func (p *Path) AddFollowers(partition *metadata.Partition) {
	for _, id := range partition.ISR {
		p.followers |= 1 << (uint32(id) % 64)
	}
}

func (p *Path) isReplicated() bool { return bits.OnesCount64(p.followers) > 1 }

// AddRelay says that replicas read the records from the object store. That delay is no overload.
func (p *Path) AddRelay() { p.jitter = time.Second }
