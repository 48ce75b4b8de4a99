package controllerclient

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"

	"chancery.example/chancery.git/services/kafka/errcode"
)

// freezing answers pings until a point in time.
type freezing struct {
	healthv1.UnimplementedHealthServer
	at time.Time
}

func (f freezing) Check(ctx context.Context, _ *healthv1.HealthCheckRequest) (*healthv1.HealthCheckResponse, error) {
	if time.Now().Before(f.at) {
		return &healthv1.HealthCheckResponse{}, nil
	}
	return nil, hang(ctx)
}

func TestFrozenController(t *testing.T) {
	for _, c := range []struct {
		name     string
		freezes  time.Duration
		takeover bool
		want     errcode.Code
		after    time.Duration
	}{
		{"frozen before the request", 0, true, errcode.None, time.Second},
		{"frozen during the request", time.Millisecond, true, errcode.NetworkException, time.Second},
		{"slow but alive", time.Hour, true, errcode.RequestTimedOut, defaultTimeout},
		{"nobody takes over", time.Millisecond, false, errcode.RequestTimedOut, defaultTimeout},
	} {
		synctest.Test(t, func(t *testing.T) {
			second := &fakeController{}
			if !c.takeover {
				second.set(notActive("local:c1"))
			}
			client := quorum(t, map[string]*fakeController{"c1": {answer: hang}, "c2": second})
			first, _ := client.dialer.Dial("local:c1")
			start := time.Now()
			healthv1.RegisterHealthServer(first.(grpc.ServiceRegistrar), freezing{at: start.Add(c.freezes)})
			if _, err := client.Handle(t.Context(), createTopics()); errcode.Of(err) != c.want || time.Since(start) != c.after {
				t.Errorf("%s: got %v after %v, want %s after %v", c.name, err, time.Since(start), c.want.Name(), c.after)
			}
		})
	}
}
