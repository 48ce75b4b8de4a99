package reportrpc

import (
	"context"
	"sync"

	reportv1 "chancery.example/chancery.git/proto/report/v1"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// Forwarder passes questions between gateways. Its gRPC service has the released name Relay.
type Forwarder struct {
	reportv1.UnimplementedRelayServer
	stopped <-chan struct{}
	// attached maps a gateway's id to its *attachment.
	attached sync.Map
}

type attachment struct {
	calls chan forwardedCall
	ended <-chan struct{}
}

type forwardedCall struct {
	question *reportv1.Question
	answer   chan *reportv1.Answer
}

// NewForwarder creates a forwarder whose streams end when the channel is closed.
func NewForwarder(stopped <-chan struct{}) *Forwarder { return &Forwarder{stopped: stopped} }

// Attach implements reportv1.RelayServer.
func (f *Forwarder) Attach(stream reportv1.Relay_AttachServer) error {
	// Only returning interrupts a receive from a frozen gateway, hence the goroutine.
	failed := make(chan error, 1)
	go func() { failed <- f.serve(stream) }()
	select {
	case err := <-failed:
		return err
	case <-f.stopped:
		return nil
	}
}

func (f *Forwarder) serve(stream reportv1.Relay_AttachServer) error {
	hello, err := stream.Recv()
	if err != nil {
		return err
	}
	a := &attachment{calls: make(chan forwardedCall), ended: stream.Context().Done()}
	f.attached.Store(hello.GetGateway(), a)
	defer f.attached.CompareAndDelete(hello.GetGateway(), a)
	for {
		select {
		case <-a.ended:
			return nil
		case call := <-a.calls:
			if err := stream.Send(call.question); err != nil {
				return err
			}
			answer, err := stream.Recv()
			if err != nil {
				return err
			}
			call.answer <- answer
		}
	}
}

// Forward implements reportv1.RelayServer.
func (f *Forwarder) Forward(ctx context.Context, q *reportv1.Question) (*reportv1.Answer, error) {
	detached := errcode.BrokerNotAvailable.Errorf("Gateway %d is not attached.", q.GetGateway())
	found, _ := f.attached.Load(q.GetGateway())
	a, ok := found.(*attachment)
	if !ok {
		return nil, detached
	}
	call := forwardedCall{q, make(chan *reportv1.Answer, 1)}
	for queue := a.calls; ; {
		select {
		case queue <- call:
			queue = nil
		case answer := <-call.answer:
			if answer.GetError() != "" {
				return nil, errcode.UnsupportedVersion.Errorf("%s", answer.GetError())
			}
			return answer, nil
		case <-a.ended:
			return nil, detached
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}
