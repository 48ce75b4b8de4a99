package fetcher

import (
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/storaged/internal/replica"
)

// A round waits this long for its replicas to write, and less if the disk of one is known to lag. Then the others go on without them.
const writePatience, laggingWritePatience = time.Second, 50 * time.Millisecond

// writes counts the responses of a round that replicas have not applied yet, and one for the round until it waits.
type writes struct {
	pending atomic.Int32
	done    chan struct{}
	lagging bool
}

func newWrites() *writes {
	w := &writes{done: make(chan struct{})}
	w.pending.Store(1)
	return w
}

func (w *writes) finishOne() {
	if w.pending.Add(-1) == 0 {
		close(w.done)
	}
}

func (w *writes) wait() {
	if w.pending.Add(-1) == 0 {
		return
	}
	patience := writePatience
	if w.lagging {
		patience = laggingWritePatience
	}
	timer := time.NewTimer(patience)
	defer timer.Stop()
	select {
	case <-w.done:
	case <-timer.C:
	}
}

// write gives a response to its replica, which keeps the records beyond the round if need be.
func (r *round) write(p *part, res *storage.FetchPartitionResult) {
	w := r.worker
	writes := r.writes
	own := *res
	res.Records = storage.Records{}
	again := own.ExpectsPosition(&p.position)
	p.writing.Add(1)
	writes.pending.Add(1)
	writes.lagging = writes.lagging || p.replica.Disk().Lagging
	p.replica.TakeCopied(&replica.Copied{
		LeaderEpoch: p.leaderEpoch, FetchOffset: p.position.FetchOffset, Result: &own,
		Done: func(code errcode.Code) {
			defer writes.finishOne()
			w.settled(p, code)
			w.mu.Lock()
			defer w.mu.Unlock()
			p.writing.Add(-1)
			if again {
				w.queue(p)
			}
		},
	})
}
