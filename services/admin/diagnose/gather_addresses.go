package diagnose

import (
	"context"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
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

// askQuorum avoids the addresses that have not answered, whose silence would be taken for the controllers'.
func (g *gatherer) askQuorum(ctx context.Context) ([]kafkaadmin.QuorumMember, error) {
	client := g.admin.Client()
	if !slices.ContainsFunc(g.dialed, func(d dialed) bool { return d.err != nil }) {
		return g.admin.Quorum(ctx)
	}
	via := client.SeedBrokers()[0]
	if i := slices.IndexFunc(g.dialed, func(d dialed) bool { return d.err == nil }); i >= 0 {
		via = client.Broker(int(g.dialed[i].node.ID))
	}
	return g.admin.QuorumVia(ctx, via)
}
