package points

import (
	"context"
	"errors"
	"slices"
	"time"

	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
)

// After the cut has fixed where each log ends, the writer has the new records copied into the store. It divides that work into steps,
// each from one storage node, and gives them to tiering instances in that node's zone, so that the records cross no zone. The draft,
// which is the unfinished point, says what each step copies and takes its result.

const (
	// stepsAtOnce is how many steps one instance does at a time, which bounds its memory however many storage nodes there are.
	stepsAtOnce = 2
	// checkpointInterval bounds the work that is lost with the writer.
	checkpointInterval = 30 * time.Second
)

// step is one request to copy, and what has come of it.
type step struct {
	instance int32
	req      *tieringv1.PackRequest
	packed
	err error
}

// copyAll has all steps of a draft done, each by an instance in its storage node's zone. Only this goroutine touches the draft.
// After a failure it begins no more steps, but waits for those that run, so that the draft has all that was stored.
func (w *Writer) copyAll(ctx context.Context, image *metadata.Image, d *draft, u upkeep) (failure error) {
	// Each node is in the queue of one instance, or has one step running.
	queues := map[int32][]int32{}
	for _, node := range d.nodes() {
		instance := w.instanceFor(image, node)
		queues[instance] = append(queues[instance], node)
	}
	ended := make(chan *step)
	var running []*step
	begin := func(instance int32) {
		for failure == nil && len(queues[instance]) > 0 && stepsOf(running, instance) < stepsAtOnce {
			s := &step{instance: instance, req: d.nextStep(queues[instance][0])}
			queues[instance] = queues[instance][1:]
			if s.req == nil {
				continue
			}
			s.req.MetadataOffset = image.Offset()
			running = append(running, s)
			go func() {
				s.packed, s.err = w.packOn(ctx, s.instance, s.req)
				ended <- s
			}()
		}
	}
	for instance := range queues {
		begin(instance)
	}
	w.showProgress(d)

	for len(running) > 0 {
		s := <-ended
		running = slices.DeleteFunc(running, func(other *step) bool { return other == s })
		next := s.instance
		// If another instance has failed, the writer itself takes over that node's steps.
		if s.err != nil && s.instance != w.ID && ctx.Err() == nil {
			w.Logger.Info("copying for a recovery point in the place of another instance", "instance", s.instance, "error", s.err)
			next = w.ID
		} else if err := s.applyTo(d, w.chain.shift.idAt(w.Clock.Now()).Time()); failure == nil {
			failure = err
		}
		queues[next] = append(queues[next], s.req.GetNode())
		begin(s.instance)
		begin(next)
		w.showProgress(d)
		if failure == nil && len(running) > 0 {
			failure = w.saveIfDue(ctx, d, u)
		}
	}
	return failure
}

func stepsOf(running []*step, instance int32) (count int) {
	for _, s := range running {
		if s.instance == instance {
			count++
		}
	}
	return count
}

func (s *step) applyTo(d *draft, now time.Time) error {
	if s.err != nil {
		return s.err
	}
	if err := d.apply(s.req, s.resp, now); err != nil {
		return err
	}
	return s.storeFailure
}

// instanceFor returns the instance that copies from a storage node.
func (w *Writer) instanceFor(image *metadata.Image, node int32) int32 {
	zone := ""
	if b := image.Broker(node); b != nil {
		zone = b.Zone()
	}
	instance := w.pick(image, zone, uint64(uint32(node)))
	if s := image.Service(metadata.Tiering, instance); s == nil || !s.Supports(metadata.KeepsPoints) {
		return w.ID
	}
	return instance
}

func (w *Writer) packOn(ctx context.Context, instance int32, req *tieringv1.PackRequest) (packed, error) {
	if instance == w.ID {
		return w.pack(ctx, req)
	}
	resp, err := w.Peers.Pack(ctx, instance, req)
	if err != nil {
		return packed{}, err
	}
	// The store may be out of reach for that instance alone. What it has stored counts, and if that is nothing, the writer tries.
	storedAny := slices.ContainsFunc(resp.GetRanges(), func(r *tieringv1.PackedRange) bool { return len(r.GetPieces()) > 0 })
	if resp.GetStoreFailure() != "" && !storedAny {
		return packed{}, errors.New(resp.GetStoreFailure())
	}
	return packed{resp: resp}, w.findPacks(ctx, resp)
}

func (w *Writer) showProgress(d *draft) {
	progress := d.progress()
	w.update(func() { w.progress = progress })
}

// saveIfDue stores a checkpoint if the copying takes long.
func (w *Writer) saveIfDue(ctx context.Context, d *draft, u upkeep) error {
	if time.Since(w.unsavedSince) < min(w.interval(), checkpointInterval) {
		return nil
	}
	if err := w.checkClaim(ctx); err != nil {
		return err
	}
	if err := w.chain.save(ctx, d.checkpoint(w.Clock.Now()), u); err != nil {
		return err
	}
	w.unsavedSince = time.Now()
	return nil
}
