package diagnose

import (
	"context"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/extensions/report"
)

// dialed is a live node, and why its advertised address did not answer; nil if it did.
type dialed struct {
	node kafkaadmin.Node
	err  error
}

// gatherAddresses greets each live node at its address. It comes before the probes that could hold up those connections.
func (g *gatherer) gatherAddresses(ctx context.Context) {
	limited, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	for _, n := range g.nodes {
		if !n.Fenced {
			g.dialed = append(g.dialed, dialed{node: n})
		}
	}
	var greeting sync.WaitGroup
	for i, d := range g.dialed {
		greeting.Go(func() {
			greet := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}
			_, g.dialed[i].err = greet.RequestWith(limited, g.admin.Client().Broker(int(d.node.ID)))
		})
	}
	greeting.Wait()
}

// answeringBroker returns a broker whose address has answered, or nil if all have.
func (g *gatherer) answeringBroker() *kgo.Broker {
	client := g.admin.Client()
	if !slices.ContainsFunc(g.dialed, func(d dialed) bool { return d.err != nil }) {
		return nil
	}
	if i := slices.IndexFunc(g.dialed, func(d dialed) bool { return d.err == nil }); i >= 0 {
		return client.Broker(int(g.dialed[i].node.ID))
	}
	return client.SeedBrokers()[0]
}

// askQuorum avoids the addresses that have not answered, whose silence would be taken for the controllers'.
func (g *gatherer) askQuorum(ctx context.Context) ([]kafkaadmin.QuorumMember, error) {
	if via := g.answeringBroker(); via != nil {
		return g.admin.QuorumVia(ctx, via)
	}
	return g.admin.Quorum(ctx)
}

// refreshServices reads the services again if an address has not answered. A gateway that hangs there has usually been fenced since, and is
// then named as the cause.
func (g *gatherer) refreshServices(ctx context.Context) {
	via := g.answeringBroker()
	if via == nil || !g.reports {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	if result, err := report.Services.Get(ctx, via, report.Query{}); err == nil {
		g.services = result.Rows
	}
}
