package sim

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/controllerd/simulation"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/feature"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

// sessionTimeout is broker.session.timeout.ms.
const sessionTimeout = 4 * time.Second

// quorum is the metadata log as it is durable, with one claim at a time.
type quorum struct {
	epoch   int32
	batches []metadataBatch
	loader  *metadata.Loader
	image   *metadata.Image
}

type metadataBatch struct {
	base    int64
	epoch   int32
	records []metarecord.Record
}

// controller is one that may become active.
type controller struct {
	process
	id     int32
	core   *simulation.Controller
	active bool
	epoch  int32
	// pending has been decided and is to be appended, in order; appending says that the first of it is in progress.
	pending   []pendingAppend
	appending bool
}

type pendingAppend struct {
	decided simulation.Decided
	answer  func(ok bool)
}

func (w *World) newController(id int32) *controller {
	c := &controller{id: id}
	w.add(&c.process, "controller %d", id)
	c.core = simulation.New(simulation.Options{
		ID: id, Static: staticConfig(), SessionTimeout: sessionTimeout, Random: w.random, NewID: w.newID, Edit: w.breakRules,
	})
	return c
}

// breakRules does nothing unless the run asks for a bug in the controller.
func (w *World) breakRules(records []metarecord.Record) {
	for _, r := range records {
		p, ok := r.(*metarecord.PartitionChangeRecord)
		if ok && w.o.Wrong.ElectIneligible {
			w.electIneligible(p)
		}
		if ok && w.o.Wrong.ForgetELR && len(p.EligibleLeaderReplicas) > 0 {
			p.EligibleLeaderReplicas = nil
		}
	}
}

// claim makes a controller the active one.
func (w *World) claim(c *controller) {
	w.quorum.epoch++
	c.active = true
	c.epoch = w.quorum.epoch
	c.pending = nil
	c.appending = false
	w.submit(c, c.core.Activate(w.clock(&c.process), w.quorum.image, c.epoch), ignore)
	w.stamp(3, int64(c.id), int64(c.epoch))
	w.note("%s is active in epoch %d", c.name, c.epoch)
	if w.quorum.image.FeatureLevel(feature.MetadataVersion) == 0 {
		w.submit(c, c.core.Bootstrap(w.clock(&c.process)), ignore)
	}
	for _, other := range w.controllers {
		if other != c && other.active {
			// It continues as if nothing had happened until it notices.
			epoch := other.epoch
			w.later(&other.process, w.between(0, 2*time.Second), func() {
				if other.epoch == epoch {
					other.active = false
				}
			})
		}
	}
	w.periodic(c, c.epoch, 0)
	if w.o.Balancer {
		w.balanceRounds(c, c.epoch)
	}
}

// periodic does what an active controller does by itself.
func (w *World) periodic(c *controller, epoch int32, round int) {
	if !c.active || c.epoch != epoch {
		return
	}
	c.core.Upkeep(w.clock(&c.process), len(w.nodes), round, func(d simulation.Decided) { w.submit(c, d, ignore) })
	w.later(&c.process, 200*time.Millisecond, func() { w.periodic(c, epoch, round+1) })
}

// submit appends what was decided; the answer goes out when that is durable, and all that was decided before.
func (w *World) submit(c *controller, d simulation.Decided, answer func(ok bool)) {
	if d.Err != nil {
		w.fail("%s cannot apply its own decision: %w", c.name, d.Err)
		return
	}
	if len(d.Records) == 0 && len(c.pending) == 0 && !c.appending {
		answer(true)
		return
	}
	c.pending = append(c.pending, pendingAppend{d, answer})
	w.append(c)
}

func (w *World) append(c *controller) {
	if c.appending || len(c.pending) == 0 {
		return
	}
	batch := c.pending
	epoch := c.epoch
	incarnation := c.incarnation
	c.pending = nil
	c.appending = true
	latency := w.between(500*time.Microsecond, 5*time.Millisecond)
	if !w.healed && w.chance(2) {
		latency = w.between(10*time.Millisecond, time.Second)
	}
	w.after(latency, func() {
		ok := w.quorum.epoch == epoch
		for i := range batch {
			if ok && len(batch[i].decided.Records) > 0 {
				w.commit(metadataBatch{batch[i].decided.BaseOffset, epoch, batch[i].decided.Records})
			}
		}
		w.after(w.between(0, time.Millisecond), func() {
			w.within(&c.process, incarnation, func() {
				if c.epoch != epoch {
					return
				}
				c.appending = false
				if !ok {
					batch = append(batch, c.pending...)
					c.active = false
					c.pending = nil
				}
				for i := range batch {
					batch[i].answer(ok)
				}
				w.append(c)
			})
		})
	})
}

// commit makes a batch durable.
func (w *World) commit(b metadataBatch) {
	q := &w.quorum
	before := q.image
	if err := q.loader.Add(b.base, b.epoch, b.records); err != nil {
		w.fail("the metadata log: %w", err)
		return
	}
	q.batches = append(q.batches, b)
	if delta := q.loader.Take(); delta != nil {
		q.image = delta.Image()
	}
	w.stamp(4, b.base, int64(len(b.records)))
	w.checker.metadataChanged(w, before, b)
}

// request sends a request of a process to the controller that it takes for the active one. done gets the answer, or nil when
// there was none.
func (w *World) request(from *process, req kmsg.Request, done func(kmsg.Response)) {
	to := w.controllers[from.controller]
	failed := func() {
		from.controller = (from.controller + 1) % len(w.controllers)
		done(nil)
	}
	w.call(from, &to.process, time.Second, func(answer func(func())) {
		if !to.active {
			answer(failed)
			return
		}
		d := to.core.Handle(w.clock(&to.process), req)
		w.submit(to, d, func(ok bool) {
			if ok {
				answer(func() { done(d.Reply) })
			} else {
				answer(failed)
			}
		})
	}, failed)
}

// tell sends something to the controller that a node takes for the active one, without waiting for an answer.
func (w *World) tell(n *node, take func(c *controller, now time.Time)) {
	to := w.controllers[n.controller]
	w.send(&n.process, &to.process, func() {
		if to.active {
			take(to, w.clock(&to.process))
		}
	}, nil)
}

func ignore[T any](T) {}
