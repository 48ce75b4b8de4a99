package transport

import (
	"context"
	"log/slog"
	"net"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"

	commonv1 "chancery.example/chancery.git/proto/common/v1"
	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/testkit/proxy"
	"chancery.example/chancery.git/services/testkit/wait"
)

func self(cluster string, role mtls.Role, id int32) *Self {
	return &Self{Role: role, ID: id, Cluster: func() string { return cluster }, IsSibling: func(string) bool { return false }}
}

// serveAs starts a server, which has the controllers' service if that is its role.
func serveAs(t *testing.T, who *Self, controller bool) string {
	t.Helper()
	s, err := NewServer("127.0.0.1:0", Options{Self: who}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	if controller {
		controllerv1.RegisterControllerServer(s, &fakeController{
			handle: func(context.Context, *commonv1.Envelope) (*commonv1.EnvelopeReply, error) {
				return &commonv1.EnvelopeReply{}, nil
			},
			follow: func(s grpc.BidiStreamingServer[controllerv1.FollowMetadataRequest, controllerv1.FollowMetadataResponse]) error {
				return s.Send(&controllerv1.FollowMetadataResponse{})
			},
		})
	}
	if err := s.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Stop(context.WithoutCancel(t.Context())) })
	return s.Address()
}

// reusedAddress leads its first connection to one server, and all later ones to another.
func reusedAddress(t *testing.T, first, later string) string {
	t.Helper()
	next := first
	return proxy.Start(t, "127.0.0.1:0", func(net.Conn) proxy.Route {
		route := proxy.Route{Address: next}
		next = later
		return route
	}).Address
}

var kindsOfCalls = map[string]func(context.Context, Conn) error{
	"unary": func(ctx context.Context, c Conn) error {
		_, err := controllerv1.NewControllerClient(c).Handle(ctx, &commonv1.Envelope{})
		return err
	},
	"stream": func(ctx context.Context, c Conn) error {
		s, err := controllerv1.NewControllerClient(c).FollowMetadata(ctx)
		if err == nil {
			_, err = s.Recv()
		}
		return err
	},
}

func TestWrongPeerCountsAsUnreachable(t *testing.T) {
	var dialed atomic.Pointer[string]
	sibling := self("ours", mtls.Controller, 1)
	sibling.IsSibling = func(address string) bool { return address == *dialed.Load() }
	right := serveAs(t, self("ours", mtls.Controller, 1), true)
	for name, wrong := range map[string]string{
		"another role":                serveAs(t, self("ours", mtls.Coordinator, 1), false),
		"another id":                  serveAs(t, self("ours", mtls.Controller, 2), true),
		"another cluster":             serveAs(t, self("theirs", mtls.Controller, 1), true),
		"a cluster that is not known": serveAs(t, self("", mtls.Controller, 1), true),
		"another's address":           serveAs(t, sibling, true),
	} {
		for kind, call := range kindsOfCalls {
			t.Run(name+", "+kind, func(t *testing.T) {
				dialed.Store(new(reusedAddress(t, wrong, right)))
				conn, err := NewDialer(Options{Self: self("ours", mtls.Gateway, 7)}, nil).To(mtls.Controller).Instance(1).Dial(*dialed.Load())
				if err != nil {
					t.Fatal(err)
				}
				defer conn.Close()
				if err := call(t.Context(), conn); !Unsent(err) || Answered(err) || errcode.Of(err) != errcode.NetworkException {
					t.Fatalf("got %v; want NETWORK_EXCEPTION for a call that was not sent", err)
				}
				wait.For(t, "a call to reach the right server", func() bool { return call(t.Context(), conn) == nil })
			})
		}
	}
}
