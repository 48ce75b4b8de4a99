package replica

import (
	"sync"

	"chancery.example/chancery.git/storaged/internal/partition"
)

// event is something for the loop to do: exactly one of the fields is set.
type event struct {
	append appendEvent
	// fetched is a follower's progress. It counts if no other field is set.
	fetched partition.FollowerFetch
	copied  *Copied
	do      func()
}

// mailbox queues events for the replica's loop. The loop alone changes the replica and its log, so they need no lock. It runs on a
// goroutine only while there are events.
type mailbox struct {
	mu    sync.Mutex
	queue []event
	// loop is the replica's loop method, bound once.
	loop func()
}

// scratch is the memory of a running loop. It is borrowed, because a node may have tens of thousands of idle replicas.
type scratch struct {
	// spareQueue is swapped with the mailbox's queue in each round.
	spareQueue []event
	// idleQueue and idleAcks hold the arrays of the mailbox's queue and of the replica's acks between loops.
	idleQueue []event
	idleAcks  []waitingAck

	staged stagedWrite
}

// post queues an event and starts the loop if it is not running.
func (r *Replica) post(e event) {
	b := &r.box
	b.mu.Lock()
	wasIdle := r.scratch == nil
	if wasIdle {
		r.borrowScratch()
	}
	b.queue = append(b.queue, e)
	b.mu.Unlock()
	if wasIdle {
		r.env.Workers.Go(b.loop)
	}
}

// loop drains the mailbox and exits when it is empty.
func (r *Replica) loop() {
	b := &r.box
	for {
		b.mu.Lock()
		events := b.queue
		if len(events) == 0 {
			// The scratch goes back under the lock that found the queue empty. So post either queues before that look, or finds
			// no scratch and starts another loop: no event is left behind, and no two loops run.
			r.returnScratch()
			b.mu.Unlock()
			return
		}
		b.queue = r.spareQueue
		b.mu.Unlock()
		r.handle(events)
		clear(events)
		r.spareQueue = events[:0]
	}
}

func (r *Replica) borrowScratch() {
	r.scratch, _ = r.env.scratches.Get().(*scratch)
	if r.scratch == nil {
		r.scratch = new(scratch)
	}
	r.box.queue = r.idleQueue
	r.idleQueue = nil
	if r.acks.list == nil {
		r.acks.list = r.idleAcks
		r.idleAcks = nil
	}
}

func (r *Replica) returnScratch() {
	r.idleQueue = r.box.queue
	r.box.queue = nil
	if len(r.acks.list) == 0 {
		r.idleAcks = r.acks.list
		r.acks.list = nil
	}
	r.env.scratches.Put(r.scratch)
	r.scratch = nil
}

// handle processes events in order, batching consecutive appends.
func (r *Replica) handle(events []event) {
	for i := 0; i < len(events); {
		e := &events[i]
		switch {
		case e.append.op != nil:
			end := i + 1
			for end < len(events) && events[end].append.op != nil {
				end++
			}
			r.env.queuedAppends.Add(int64(i - end))
			r.appendAll(events[i:end])
			i = end
			continue
		case e.copied != nil:
			r.takeCopied(e.copied)
		case e.do != nil:
			e.do()
		default:
			r.followerFetched(e.fetched)
		}
		i++
	}
}

// Do runs a function in the replica's loop and waits for it.
func (r *Replica) Do(f func()) { <-r.begin(f) }

// begin runs a function in the replica's loop, and returns a channel that is closed when it is done.
func (r *Replica) begin(f func()) <-chan struct{} {
	done := make(chan struct{})
	r.post(event{do: func() {
		defer close(done)
		f()
	}})
	return done
}
