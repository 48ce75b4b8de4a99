package reportrpc

import (
	"context"
	"slices"
	"sync"
	"time"

	reportv1 "chancery.example/chancery.git/proto/report/v1"
	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/metadata"
)

const reattachAfter = time.Second

// forwarderOf returns the coordinator through which gateways reach each other, or the zero value if none is needed or available.
func forwarderOf(image metadata.Reader) instance {
	avoided := func(i instance) bool { return image.Reachability().Avoided[i.member()] }
	coordinators := slices.DeleteFunc(live(image, mtls.Coordinator), avoided)
	if len(coordinators) == 0 || len(image.Services(metadata.Gateway)) < 2 {
		return instance{}
	}
	return coordinators[0]
}

// Start begins to answer the other gateways' questions, and returns the function that stops it.
func (g *Gatherer) Start() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	if g.Client != nil {
		wg.Go(func() { g.followForwarder(ctx) })
	}
	return func() {
		cancel()
		wg.Wait()
	}
}

func (g *Gatherer) followForwarder(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	for err := error(nil); err == nil; {
		image := g.Image()
		forwarder := forwarderOf(image)
		attached, detach := context.WithCancel(ctx)
		if forwarder != (instance{}) {
			wg.Go(func() { g.stayAttached(attached, forwarder) })
		}
		for err == nil && forwarderOf(image) == forwarder {
			err = g.Await(ctx, image.Offset()+1)
			image = g.Image()
		}
		detach()
	}
}

func (g *Gatherer) stayAttached(ctx context.Context, forwarder instance) {
	for ctx.Err() == nil {
		_ = g.attach(ctx, forwarder) // Reports name the gateways that are missing.
		_ = lifecycle.Sleep(ctx, reattachAfter)
	}
}

func (g *Gatherer) attach(ctx context.Context, forwarder instance) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	conn, err := g.Client.channel(forwarder)
	if err != nil {
		return err
	}
	stream, err := reportv1.NewRelayClient(conn).Attach(ctx)
	if err != nil {
		return err
	}
	for answer := (&reportv1.Answer{Gateway: g.GatewayID}); ; {
		if err := stream.Send(answer); err != nil {
			return err
		}
		question, err := stream.Recv()
		if err != nil {
			return err
		}
		answer, err = g.Own.Get(ctx, question)
		if err != nil {
			answer = &reportv1.Answer{Error: err.Error()}
		}
	}
}
