package simulation

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"chancery.example/chancery.git/services/extensions/heartbeat"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/storaged/internal/log"
	"chancery.example/chancery.git/storaged/internal/scrub"
	"chancery.example/chancery.git/storaged/internal/stall"
)

// DiskTick is how often TickDisks must be called.
const DiskTick = stall.Tick

// diskState is whether a log directory answers.
type diskState struct {
	watch *stall.Watch
	// stuck is the operation that does not return; nil while the directory answers.
	stuck *stall.Pending
}

// Hang makes writes to a directory block. The first one stops its replica's loop.
func (n *Node) Hang(dir int) {
	if d := &n.disks[dir]; d.stuck == nil {
		d.stuck = new(d.watch.Begin(stall.Write))
	}
}

// Answer ends a hang, and lets the replicas do what has queued up. It calls look after each event, because a replica may lead,
// commit and resign among them.
func (n *Node) Answer(dir int, look func()) {
	d := &n.disks[dir]
	if d.stuck == nil {
		return
	}
	d.stuck.End()
	d.stuck = nil
	for _, r := range n.sorted() {
		if r.dir == dir {
			for _, event := range drain(&r.queued) {
				event()
				n.settle(r)
				look()
			}
		}
	}
}

func (n *Node) hangs(r *hosted) bool { return r.dir >= 0 && n.disks[r.dir].stuck != nil }

// post delivers an event to a replica and waits for it, unless the replica is stuck, or gets stuck because the event writes.
func (n *Node) post(r *hosted, writes bool, event func()) {
	if len(r.queued) > 0 || writes && n.hangs(r) {
		r.queued = append(r.queued, event)
		return
	}
	event()
	n.settle(r)
}

// TickDisks lets a tick pass for the directories' watches.
func (n *Node) TickDisks(timeout time.Duration) {
	for _, d := range n.disks {
		d.watch.Advance(timeout)
	}
	for _, r := range n.sorted() {
		if r.dir >= 0 {
			r.UpdateSuspension(n.disks[r.dir].watch.State(), n.newest)
		}
	}
}

// Disks is what the node tells the controller about its disks.
func (n *Node) Disks() (out heartbeat.Disks) {
	for i, d := range n.disks {
		if state := d.watch.State(); state.Hung {
			out.Hung = append(out.Hung, n.o.Directories[i].ID)
		} else if state.Troubled() {
			out.Recovering = append(out.Recovering, n.o.Directories[i].ID)
		}
	}
	for _, r := range n.sorted() {
		if r.verdict != nil && len(r.verdict.Damage) > 0 {
			out.Damaged = append(out.Damaged, r.key)
		}
	}
	return out
}

// DirectoryOf returns the index of a replica's directory; -1 if it has none.
func (n *Node) DirectoryOf(k kafka.TopicIDPartition) int {
	if r := n.replicas[k]; r != nil {
		return r.dir
	}
	return -1
}

// FlipBit changes one bit in a closed segment of committed records or in one of its indexes. draw gives a number from 0 to n-1.
// It returns what it has changed, or "" if there is nothing to change.
func (n *Node) FlipBit(k kafka.TopicIDPartition, draw func(n int) int) (string, error) {
	r := n.replicas[k]
	if r == nil || r.dir < 0 || r.View().Failed {
		return "", nil
	}
	segments := r.Log().Segments()
	i := draw(len(segments))
	if i+1 == len(segments) || segments[i+1].BaseOffset > r.View().HighWatermark {
		return "", nil
	}
	suffix := []string{".log", ".log", ".log", ".timeindex"}[draw(4)]
	name := filepath.Join(r.Log().Dir(), fmt.Sprintf("%020d%s", segments[i].BaseOffset, suffix))
	f, err := n.o.Directories[r.dir].FS.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		return "", err
	}
	size, err := f.Size()
	if err != nil || size == 0 {
		return "", errors.Join(err, f.Close())
	}
	at := int64(draw(int(size)))
	b := []byte{0}
	_, readErr := f.ReadAt(b, at)
	b[0] ^= 1 << draw(8)
	_, writeErr := f.WriteAt(b, at)
	return fmt.Sprintf("byte %d of %s", at, name), errors.Join(readErr, writeErr, f.Close())
}

// Damage is what Scrub has found. The text is empty for nothing.
type Damage struct {
	Text      string
	IndexOnly bool
}

// Scrub checks the segments that reads have suspected, or else all, unless damage is known already. It describes the first damage.
func (n *Node) Scrub(k kafka.TopicIDPartition, all bool) (Damage, error) {
	r := n.replicas[k]
	if r == nil || r.dir < 0 || r.View().Failed || n.hangs(r) {
		return Damage{}, nil
	}
	offsets := r.suspects
	r.suspects = nil
	if all {
		for _, s := range r.Log().Segments() {
			offsets = append(offsets, s.BaseOffset)
		}
	}
	for i := 0; r.verdict == nil && i < len(offsets); i++ {
		verdict, err := r.Log().Check(offsets[i], func(int) error { return nil })
		if err != nil && !errors.Is(err, log.ErrNoSegment) {
			return Damage{}, err
		}
		if err == nil && !verdict.Intact() {
			r.verdict = verdict
		}
	}
	if r.verdict == nil {
		return Damage{}, nil
	}
	return Damage{fmt.Sprintf("%+v", *r.verdict), len(r.verdict.Damage) == 0}, nil
}

// Repair tries to restore what Scrub has found from the replicas on other nodes, and reports whether it has.
func (n *Node) Repair(k kafka.TopicIDPartition, others []*Node) (bool, error) {
	r := n.replicas[k]
	if r == nil || r.verdict == nil || r.View().Failed || n.hangs(r) {
		return false, nil
	}
	var copies []scrub.Copy
	for _, other := range others {
		if theirs := other.replicas[k]; theirs != nil && !theirs.View().Failed {
			copies = append(copies, scrub.Copy{Name: fmt.Sprint(other.o.ID), Read: func(_ context.Context, start, end int64) (scrub.Chunk, error) {
				return scrub.ReadChunk(theirs.Log(), start, end)
			}})
		}
	}
	_, err := scrub.Repair(context.Background(), r.Replica, r.verdict, copies, nil)
	n.settle(r)
	if _, noCopy := errors.AsType[*scrub.NoCopyError](err); noCopy {
		return false, nil
	}
	r.verdict = nil
	if errors.Is(err, log.ErrNoSegment) {
		return false, nil
	}
	return err == nil, err
}

func (n *Node) suspect(k kafka.TopicIDPartition, baseOffset int64) {
	if r := n.replicas[k]; r != nil && !slices.Contains(r.suspects, baseOffset) {
		r.suspects = append(r.suspects, baseOffset)
	}
}
