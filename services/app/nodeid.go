package app

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/kafka/configdef"
)

const (
	nodeIDTimeout = 5 * time.Second
	nodeIDBackoff = time.Second
)

// stateless reports whether a target keeps nothing under its id, so that each start may have a new one.
func (t Target) stateless() bool {
	return t == Gateway || t == Coordinatord || t == Tiering || t == Mirroring
}

// assignNodeID sets a missing node.id to one from the controller, for which it waits until ctx is done. No service can be built
// without the id, so only the admin port runs meanwhile, to answer probes.
func assignNodeID(ctx context.Context, o Options) (err error) {
	if !o.Target.stateless() || !configdef.NodeID.IsNull(o.Settings.Node()) {
		return nil
	}
	if err := checkSettings(o.Target, o.Settings); err != nil {
		return err
	}
	var p *parts
	p, err = newParts(o, func() error {
		return errors.Join(errors.New("waiting for a node id from the controller"), p.controllers.Unavailable())
	})
	if err != nil {
		return err
	}
	admin, err := buildAdmin(p)
	if err != nil {
		return err
	}
	if err := p.connectControllers(); err != nil {
		return err
	}
	group := lifecycle.NewGroup(o.Logger)
	group.Add("controller client", closer(p.controllers.Close))
	if admin != nil {
		group.Add("admin", admin)
	}
	if err := group.Start(ctx); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lifecycle.Abort(ctx, group.Stop)) }()
	defer background(ctx, p.logProblems)()
	for {
		attempt, cancel := context.WithTimeout(ctx, nodeIDTimeout)
		id, err := p.controllers.AllocateNodeID(attempt)
		cancel()
		if err == nil {
			o.Settings.Set("node.id", strconv.Itoa(int(id)), "assigned by the controller")
			return nil
		}
		if lifecycle.Sleep(ctx, nodeIDBackoff) != nil {
			return fmt.Errorf("get a node id from the controller: %w", err)
		}
		if p.controllers.Unavailable() == nil {
			o.Logger.Warn("node.id is not set and the controller has not assigned one yet", "error", err)
		}
	}
}
