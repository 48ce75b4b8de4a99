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
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/lib/metadata"
)

// Options configure a controller.
type Options struct {
	ID             int32
	Static         *configdef.Node
	SessionTimeout time.Duration
	Random         *rand.Rand
	Logger         *slog.Logger
	// Edit, if set, sees the records of each decision before they take effect: a simulation breaks rules with it, to check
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
	newID := func() uuid.UUID {
		var id uuid.UUID
		for i := range id {
			id[i] = byte(o.Random.Uint32())
		}
		return id
	}
	settings := rules.Settings{Node: o.Static, SessionTimeout: o.SessionTimeout, ControllerID: o.ID}
	return &Controller{o: o, manager: rules.New(settings, o.Random, newID, o.Logger)}
}

// Activate starts a term from the image at the end of the log.
func (c *Controller) Activate(now time.Time, image *metadata.Image, epoch int32) (Decided, error) {
	c.working, c.epoch = metadata.NewLoader(image), epoch
	c.balancer = balancer.New(c.o.Static)
	c.manager.Reset(image, c.working.NextOffset(), now)
	return c.accept(c.manager.BeginTerm(epoch))
}

// Decided holds the records to append at an offset, and the answer to send afterwards.
type Decided struct {
	BaseOffset int64
	Records    []metarecord.Record
	Reply      kmsg.Response
}

// Handle decides on a request.
func (c *Controller) Handle(now time.Time, req kmsg.Request) (Decided, error) {
	c.manager.At(now)
	d, ok := c.manager.Handle(req, "", true)
	if !ok {
		return Decided{}, fmt.Errorf("controllers do not answer %T", req)
	}
	return c.accept(d)
}

// Bootstrap returns the first records of a new cluster.
func (c *Controller) Bootstrap(now time.Time) (Decided, error) {
	c.manager.At(now)
	return c.accept(c.manager.Bootstrap())
}

// FenceSilent fences one node that has been silent for too long, if there is one.
func (c *Controller) FenceSilent(now time.Time) (Decided, error) {
	c.manager.At(now)
	d, _ := c.manager.FenceSilent()
	return c.accept(d)
}

// ReportLinks notes which nodes a node cannot reach.
func (c *Controller) ReportLinks(now time.Time, req *controllerv1.ReportLinksRequest) {
	c.manager.At(now)
	c.manager.ReportLinks(req)
}

// CheckReachability rates the reported links, or moves work away from the broken ones.
func (c *Controller) CheckReachability(now time.Time) (Decided, error) {
	c.manager.At(now)
	d, _ := c.manager.CheckReachability()
	return c.accept(d)
}

// FollowUp advances handovers, and puts removed replicas on record.
func (c *Controller) FollowUp(now time.Time) (Decided, error) {
	c.manager.At(now)
	return c.accept(c.manager.FollowUp())
}

// Balance moves leaders to the preferred replicas.
func (c *Controller) Balance(now time.Time) (Decided, error) {
	c.manager.At(now)
	d, _ := c.manager.BalanceLeaders()
	return c.accept(d)
}

// ElectUnclean elects leaders for partitions whose topics allow unclean election.
func (c *Controller) ElectUnclean(now time.Time) (Decided, error) {
	c.manager.At(now)
	d, _ := c.manager.ElectUncleanLeaders()
	return c.accept(d)
}

// accept applies records so that later decisions see them. They round-trip through their encoded form, as they do in the
// log.
func (c *Controller) accept(d rules.Decision) (Decided, error) {
	reply, _ := d.Reply.(kmsg.Response)
	out := Decided{BaseOffset: c.working.NextOffset(), Reply: reply}
	if len(d.Records) == 0 {
		return out, nil
	}
	if c.o.Edit != nil {
		c.o.Edit(d.Records)
	}
	records, err := metarecord.DecodeAll(metarecord.EncodeAll(d.Records))
	if err != nil {
		return out, fmt.Errorf("records of a decision: %w", err)
	}
	if err := c.working.Add(out.BaseOffset, c.epoch, records); err != nil {
		return out, fmt.Errorf("records of a decision: %w", err)
	}
	c.manager.Apply(c.working.Take(), c.working.NextOffset())
	out.Records = records
	return out, nil
}

// Image returns the image of all that has been decided.
func (c *Controller) Image() *metadata.Image { return c.manager.Image() }
