package simulation

import (
	"time"

	"chancery.example/chancery.git/controllerd/internal/rules"
	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/extensions/balance"
)

// ReportLoad gives the balancer a node's figures.
func (c *Controller) ReportLoad(now time.Time, req *controllerv1.ReportLoadRequest) {
	c.balancer.Report(now, req)
}

// PlanRound runs the planner. As in a real controller, other decisions may come before apply, which decides on the round in the same
// term, and also returns the moves that start.
func (c *Controller) PlanRound(now time.Time) (apply func(time.Time) (Decided, []balance.Move)) {
	balancing, _ := c.balancer.Round(now, c.manager.Image())
	return func(now time.Time) (_ Decided, started []balance.Move) {
		c.manager.At(now)
		d := c.manager.ApplyBalancing(balancing)
		done := d.Reply.(*rules.Balanced)
		c.balancer.Applied(now, balancing.Seen, done)
		for _, s := range done.Started {
			started = append(started, s.Move)
		}
		return c.accept(d), started
	}
}

// ChangeBalancer decides on an operator's request. It has no records if it is refused.
func (c *Controller) ChangeBalancer(now time.Time, change balance.Change) (_ Decided, refusal error) {
	c.manager.At(now)
	var d rules.Decision
	refusal = c.balancer.Admit(now, c.manager.Image(), &change)
	if refusal == nil {
		d, refusal = c.manager.ChangeBalancer(&change)
	}
	return c.accept(d), refusal
}
