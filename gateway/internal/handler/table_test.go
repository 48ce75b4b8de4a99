package handler

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/gateway/internal/fake"
	"chancery.example/chancery.git/gateway/internal/fetch"
	"chancery.example/chancery.git/gateway/internal/fetchsession"
	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/gateway/internal/memory"
	"chancery.example/chancery.git/gateway/internal/produce"
	"chancery.example/chancery.git/gateway/internal/routing"
	"chancery.example/chancery.git/gateway/internal/wire"
	commonv1 "chancery.example/chancery.git/proto/common/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/nodepool"
	"chancery.example/chancery.git/services/quota/pacer"
)

// noCoordinator is a coordinator that cannot be reached.
type noCoordinator struct{}

func (noCoordinator) Handle(context.Context, metadata.ShardKind, int32, *commonv1.Envelope) (*commonv1.EnvelopeReply, error) {
	return nil, errcode.CoordinatorNotAvailable.Err()
}

func (noCoordinator) HandleAll(context.Context, metadata.ShardKind, *commonv1.Envelope) ([]*commonv1.EnvelopeReply, error) {
	return nil, errcode.CoordinatorNotAvailable.Err()
}

// handlersOf builds the handlers of a gateway in front of a cluster.
func handlersOf(c *fake.Cluster) *Handlers {
	node := configdef.NewNode(map[string]string{"request.timeout.ms": "1000"})
	g := inbound.Gateway{
		Node: node, Image: c.Image, Await: c.Await, Storage: c.Storage, Addresses: routing.NewAddresses(nil, nodepool.Default), Messages: new(wire.MessageCache),
		Now: time.Now, Pacer: pacer.New(configdef.NewNode(nil), time.Now), Logger: slog.New(slog.DiscardHandler),
	}
	return New(NewConfig(node), Deps{
		Gateway: g, Controller: c, Coordinator: noCoordinator{},
		Produce: produce.New(g, nil), Fetch: fetch.New(g, 0, fetchsession.NewCache(10, time.Minute), nil, nil),
	})
}

func TestEveryHandlerIsOfABrokerAPI(t *testing.T) {
	for key, a := range table() {
		if spec := api.Lookup(key); spec == nil || spec.On&api.Broker == 0 {
			t.Errorf("%s has a handler, but the API table does not put it on broker listeners", key.Name())
		}
		if (a.Handle == nil) == (a.HandleBatch == nil) {
			t.Errorf("%s must have exactly one of Handle and HandleBatch", key.Name())
		}
	}
}

// call runs a request to its end; ok is false when it closes the connection.
func call(t testing.TB, h *Handlers, a *API, version int16, body []byte) (m *wire.Message, ok bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	r := &Request{
		Key: a.Key, Version: version, CorrelationID: 1, Body: body, Frame: mem.SliceBuffer(body), Arrived: time.Now(),
		Lease: new(memory.Lease), Records: &memory.Records{Account: memory.NewBudget(1 << 30).Open(memory.Owner{})},
		Conn: &inbound.Conn{Listener: "PLAINTEXT", Host: "/127.0.0.1", Principal: "User:ANONYMOUS", NodeID: inbound.UnknownNode, Gone: func() bool { return false }},
	}
	serve(ctx, h, r)
	return r.Response, r.Err == nil
}

// serve runs a batch to its end.
func serve(ctx context.Context, h *Handlers, rs ...*Request) {
	var unanswered sync.WaitGroup
	unanswered.Add(len(rs))
	h.Serve(ctx, new(ConnState), slices.Clone(rs), func(answered []*Request) { unanswered.Add(-len(answered)) })
	unanswered.Wait()
}

// The clock is fake, so that the timeout of call ends only requests that wait, and none that the machine has delayed.
func TestEveryVersionIsAnsweredInThatVersion(t *testing.T) { synctest.Test(t, answerEveryVersion) }

func answerEveryVersion(t *testing.T) {
	c := fake.NewCluster(1)
	c.AddTopic("a", 1)
	c.Controller = func(context.Context, *commonv1.Envelope) (*commonv1.EnvelopeReply, error) {
		return nil, errcode.RequestTimedOut.Err()
	}
	h := handlersOf(c)
	for i := range h.APIs() {
		a := &h.APIs()[i]
		for v := a.Min; v <= a.Max; v++ {
			req := kmsg.RequestForKey(a.Key)
			req.SetVersion(v)
			if q, ok := req.(*kmsg.DescribeACLsRequest); ok {
				q.ResourceType = kmsg.ACLResourceTypeAny
				q.Operation = kmsg.ACLOperationAny
				q.PermissionType = kmsg.ACLPermissionTypeAny
			}
			if p, ok := req.(*kmsg.ProduceRequest); ok {
				p.Acks = -1
			}
			m, ok := call(t, h, a, v, req.AppendTo(nil))
			if !ok || m == nil {
				t.Errorf("%s version %d: not answered", a.Name, v)
				continue
			}
			skip := 8
			if a.Flexible(v) && a.Key != 18 {
				skip++
			}
			resp := req.ResponseKind()
			resp.SetVersion(v)
			if err := resp.ReadFrom(m.B[skip:]); err != nil {
				t.Errorf("%s version %d: %v", a.Name, v, err)
			} else if again := resp.AppendTo(nil); string(again) != string(m.B[skip:]) {
				t.Errorf("%s version %d: %x, want %x", a.Name, v, m.B[skip:], again)
			}
			m.Release()
		}
	}
}

// FuzzRequests throws any body at any API: nothing may panic.
func FuzzRequests(f *testing.F) {
	for i, a := range handlersOf(fake.NewCluster(1)).APIs() {
		for v := a.Min; v <= a.Max; v++ {
			req := kmsg.RequestForKey(a.Key)
			req.SetVersion(v)
			f.Add(uint8(i), v, req.AppendTo(nil))
		}
	}
	c := fake.NewCluster(1)
	c.AddTopic("a", 1)
	c.Controller = func(context.Context, *commonv1.Envelope) (*commonv1.EnvelopeReply, error) {
		return &commonv1.EnvelopeReply{Body: []byte{0, 0, 0}}, nil
	}
	h := handlersOf(c)
	f.Fuzz(func(t *testing.T, api uint8, version int16, body []byte) {
		a := &h.APIs()[int(api)%len(h.APIs())]
		if !a.Serves(version) || len(body) > 1<<16 {
			t.Skip()
		}
		if m, _ := call(t, h, a, version, body); m != nil {
			m.Seal()
			m.Release()
		}
	})
}
