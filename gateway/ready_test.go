package gateway_test

import (
	"context"
	"log/slog"
	"testing"

	"chancery.example/chancery.git/gateway"
	"chancery.example/chancery.git/gateway/internal/fake"
)

// The admin port asks while the gateway starts, and a load balancer must not send clients before its ports are open.
func TestNotReadyBeforeItListens(t *testing.T) {
	c := fake.NewCluster(1)
	g, err := gateway.New(gateway.Config{NodeID: 1, Properties: map[string]string{"listeners": "PLAINTEXT://127.0.0.1:0"}}, gateway.Deps{
		Image: c.Image, Await: c.Await, Storage: c.Storage, Controller: c, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	if g.Ready() == nil {
		t.Error("the gateway is ready before its start")
	}
	if err := g.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	defer g.Stop(context.Background())
	if err := g.Ready(); err != nil {
		t.Errorf("after the start: got %v, want it ready", err)
	}
}
