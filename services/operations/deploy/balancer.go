package deploy

import (
	"context"
	"io"
	"net/http"
	"slices"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/operations/clusterdir/plan"
)

// reload takes one load balancer at a time, so that a file which one refuses, or with which it does not serve, reaches no other.
func (r *run) reload(ctx context.Context, s plan.Step) error {
	afterwards := "done"
	if s.Spreads {
		afterwards = "spread"
	}
	for _, host := range s.Hosts {
		config, err := compress([]byte(s.Config))
		if err != nil {
			return err
		}
		err = r.keepServing(ctx, func(w plan.Way) bool { return w.Balancer == host }, func() error {
			r.balancers[host] = s.Config
			return r.change(ctx, host, "reload", config, spreadMark, afterwards)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// switchProtocol changes the line while the gateway is stopped, because it serves nobody while the two disagree.
func (r *run) switchProtocol(ctx context.Context, s plan.Step) error {
	p, _ := lists.Find(s.Processes, plan.Process.IsGateway)
	if err := r.awaitSpares(ctx, s); err != nil {
		return err
	}
	return r.changeGateway(ctx, p, func() error {
		r.cluster.disconnect()
		for _, stopping := range slices.Backward(s.Processes) { // A gateway in its own unit stops before the node that it is about to join.
			if err := r.change(ctx, p.Host, "systemctl", nil, "stop", stopping.OwnUnit()); err != nil {
				return err
			}
		}
		if err := r.reload(ctx, s); err != nil {
			return err
		}
		return r.startAndSync(ctx, s.Processes)
	})
}

// balancerCheckTime is how long a load balancer takes to notice that a gateway is ready.
const balancerCheckTime = 3 * time.Second

// changeGateway makes a change, and fails if that has cut the gateway off. Where no way leads to it alone, as with somebody else's load
// balancer, it can only leave that the time to notice.
func (r *run) changeGateway(ctx context.Context, p plan.Process, change func() error) error {
	isOwn := func(w plan.Way) bool { return w.Gateway.File() == p.File() }
	if err := r.keepServing(ctx, isOwn, change); err != nil || slices.ContainsFunc(r.ways(ctx, false), isOwn) {
		return err
	}
	return lifecycle.Sleep(ctx, balancerCheckTime)
}

// spread lets one gateway finish before the next begins, so that no client loses all its connections at once.
func (r *run) spread(ctx context.Context, s plan.Step) error {
	r.cluster.disconnect()
	for _, p := range s.Processes {
		err := r.insist(ctx, func(ctx context.Context) error {
			return r.adminPorts("a gateway").Ask(ctx, http.MethodPost, p.AdminAddress(), report.SpreadPath, nil, io.Discard)
		})
		if err != nil {
			return err
		}
		if err := lifecycle.Sleep(ctx, report.SpreadTime); err != nil {
			return err
		}
	}
	return forEach(s.Hosts, func(host string) error { return r.change(ctx, host, "unmark", nil, spreadMark) })
}
