// Package simulation lets a simulator drive a controller step by step: the rules of the active controller and the image
// that they work on, without the loop, the clock and the quorum around them.
//
// It owns the image of what has been decided and may not be durable yet. It must never append anything: the simulated quorum
// does, and a controller whose append came too late reloads from it. Nothing but a simulation may use it.
package simulation

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/controllerd/internal/balancer"
	"chancery.example/chancery.git/controllerd/internal/rules"
	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// Options configure a controller.
type Options struct {
	ID             int32
	Static         *configdef.Node
	SessionTimeout time.Duration
	Random         *rand.Rand
	NewID          func() uuid.UUID
	// Edit sees the records of each decision before they take effect: a simulation breaks rules with it, to check
	// that violations are detected.
	Edit func([]metarecord.Record)
}

// Controller is an active controller. It belongs to one goroutine.
type Controller struct {
	o        Options
	manager  *rules.Manager
	working  *metadata.Loader
	epoch    int32
	balancer *balancer.Balancer
}

// New creates a controller, which begins to decide with Activate.
func New(o Options) *Controller {
	settings := rules.Settings{Node: o.Static, SessionTimeout: o.SessionTimeout, ControllerID: o.ID}
	return &Controller{o: o, manager: rules.New(settings, o.Random, o.NewID, slog.New(slog.DiscardHandler))}
}

// Activate starts a term from the image at the end of the log.
func (c *Controller) Activate(now time.Time, image *metadata.Image, epoch int32) Decided {
	c.working = metadata.NewLoader(image)
	c.epoch = epoch
	c.balancer = balancer.New(c.o.Static)
	c.manager.Reset(image, c.working.NextOffset(), now)
	return c.accept(c.manager.BeginTerm(epoch))
}

// Decided holds the records to append at an offset, and the answer to send afterwards.
type Decided struct {
	BaseOffset int64
	Records    []metarecord.Record
	Reply      kmsg.Response
	// Err is set if the controller cannot apply its own decision.
	Err error
}

// Handle decides on a request.
func (c *Controller) Handle(now time.Time, req kmsg.Request) Decided {
	c.manager.At(now)
	d, ok := c.manager.Handle(req, rules.Caller{Trusted: true})
	if !ok {
		return Decided{Err: fmt.Errorf("controllers do not answer %T", req)}
	}
	return c.accept(d)
}

// Bootstrap returns the first records of a new cluster.
func (c *Controller) Bootstrap(now time.Time) Decided {
	c.manager.At(now)
	return c.accept(c.manager.Bootstrap())
}

// ReportLinks notes which nodes a node cannot reach.
func (c *Controller) ReportLinks(now time.Time, req *controllerv1.ReportLinksRequest) {
	c.manager.At(now)
	c.manager.ReportLinks(req)
}

// Upkeep is one round of what an active controller does by itself in a cluster of so many nodes. Each decision is submitted before the
// next one is made.
func (c *Controller) Upkeep(now time.Time, nodes, round int, submit func(Decided)) {
	c.manager.At(now)
	decide := func(d rules.Decision, _ bool) { submit(c.accept(d)) }
	for range nodes {
		decide(c.manager.FenceSilent())
	}
	decide(c.manager.CheckReachability())
	submit(c.accept(c.manager.FollowUp()))
	if round%30 == 29 {
		decide(c.manager.BalanceLeaders())
	}
	if round%10 == 9 {
		decide(c.manager.ElectUncleanLeaders())
	}
}

// accept applies records so that later decisions see them. They round-trip through their encoded form, as they do in the
// log.
func (c *Controller) accept(d rules.Decision) Decided {
	reply, _ := d.Reply.(kmsg.Response)
	out := Decided{BaseOffset: c.working.NextOffset(), Reply: reply}
	if len(d.Records) == 0 {
		return out
	}
	c.o.Edit(d.Records)
	out.Records, out.Err = metarecord.DecodeAll(metarecord.EncodeAll(d.Records))
	if out.Err == nil {
		out.Err = c.working.Add(out.BaseOffset, c.epoch, out.Records)
	}
	if out.Err == nil {
		c.manager.Apply(c.working.Take(), c.working.NextOffset())
	}
	return out
}
