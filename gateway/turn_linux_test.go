package gateway_test

import (
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway"
	"chancery.example/chancery.git/gateway/internal/fake"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
)

const throttledConnections = "chancery_gateway_throttled_connections"

// overQuota is a gateway at which one request of the client "test" has used up the next 100 seconds of its quota.
type overQuota struct {
	*gateway.Gateway
	cluster *fake.Cluster
	clock   *clock
	topic   uuid.UUID
	req     *kmsg.ProduceRequest
	// first is the connection that sent it, and is muted now.
	first *client
}

func startOverQuota(t *testing.T, scope string) overQuota {
	t.Helper()
	q := overQuota{cluster: fake.NewCluster(1), clock: newClock(), req: produce(12, "a", 0, batchOf(t, 1, 10_000, -1))}
	q.topic = q.cluster.AddTopic("a", 1)
	q.cluster.Apply(quota("client-id", "test", "producer_byte_rate", 100))
	q.Gateway = serveAt(t, q.clock.now, q.cluster, map[string]string{"quota.scope": scope, "quota.window.num": "2"})
	q.first = dial(t, q.Gateway)
	q.first.send(q.req)
	wantBaseOffsets(q.first, 0)
	awaitMetric(t, q.Gateway, throttledConnections, 1)
	return q
}

func (q overQuota) stored() int64 { return q.cluster.Node(1).End(q.topic, 0) }

// abandon closes a connection that waits, and returns when the gateway has noticed and some others are left.
func (q overQuota) abandon(t *testing.T, k *client, left float64) {
	t.Helper()
	hangUp(t, k.nc.(*net.TCPConn))
	q.clock.advance(time.Second)
	awaitMetric(t, q.Gateway, "chancery_gateway_connections", left)
	awaitMetric(t, q.Gateway, throttledConnections, left)
}

func TestRequestsThatWaitForAQuotaLapseWithTheirClient(t *testing.T) {
	t.Parallel()
	q := startOverQuota(t, "broker")
	q.first.send(q.req) // It does not heed the throttle time.
	queued := dial(t, q.Gateway)
	queued.send(q.req)
	awaitMetric(t, q.Gateway, throttledConnections, 2)
	q.abandon(t, queued, 1)
	q.abandon(t, q.first, 0)

	// Neither request is stored, nor charged: the quota is free once the first is paid for.
	q.clock.advance(101 * time.Second)
	k := dial(t, q.Gateway)
	k.send(q.req)
	wantBaseOffsets(k, 1)
}

func TestAShortThrottleDropsOnlyWhatWouldBeSentAgain(t *testing.T) {
	t.Parallel()
	for acks, want := range map[int16]int64{1: 1, 0: 2} {
		q := startOverQuota(t, "broker")
		q.req.Acks = acks
		q.first.send(q.req)
		hangUp(t, q.first.nc.(*net.TCPConn))
		q.cluster.Apply(quota("client-id", "test", "producer_byte_rate", 0))
		awaitMetric(t, q.Gateway, "chancery_gateway_connections", 0)
		if got := q.stored(); got != want {
			t.Errorf("acks=%d: got %d records, want %d", acks, got, want)
		}
	}
}

func TestBatchesBehindARefusedOneAreRefused(t *testing.T) {
	t.Parallel()
	q := startOverQuota(t, "cluster")
	k := dial(t, q.Gateway)
	first := produce(12, "a", 0, sequenced(t, 0))
	second := produce(12, "a", 0, sequenced(t, 1))
	k.send(first, second)
	awaitMetric(t, q.Gateway, throttledConnections, 2)
	q.clock.advance(4 * time.Second)
	wantCode(t, "the first batch", partOf(k.recv().(*kmsg.ProduceResponse)).ErrorCode, errcode.RequestTimedOut)
	q.cluster.Apply(quota("client-id", "test", "producer_byte_rate", 0))
	wantCode(t, "the second batch", partOf(k.recv().(*kmsg.ProduceResponse)).ErrorCode, errcode.RequestTimedOut)
	k.send(first, second)
	wantBaseOffsets(k, 1, 2)
}

func TestATurnIsNotAwaitedBeyondTheClientsTimeout(t *testing.T) {
	t.Parallel()
	for name, x := range map[string]struct {
		scope     string
		reconnect bool
		want      errcode.Code
		stored    int64
	}{
		"a second connection is served and throttled":    {"broker", false, errcode.None, 2},
		"a client that reconnects is refused":            {"broker", true, errcode.RequestTimedOut, 1},
		"a limit over all gateways refuses every client": {"cluster", false, errcode.RequestTimedOut, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			q := startOverQuota(t, x.scope)
			waiting := 2.0
			if x.reconnect {
				q.abandon(t, q.first, 0)
				waiting--
			}
			k := dial(t, q.Gateway)
			k.send(q.req)
			awaitMetric(t, q.Gateway, throttledConnections, waiting)
			q.clock.advance(time.Duration(q.req.TimeoutMillis) * time.Millisecond * 4 / 5)
			resp := k.recv().(*kmsg.ProduceResponse)
			wantCode(t, "the waiting request", partOf(resp).ErrorCode, x.want)
			if resp.ThrottleMillis < 30_000 || q.stored() != x.stored {
				t.Errorf("got a throttle time of %d ms and %d records, want over 30 s and %d", resp.ThrottleMillis, q.stored(), x.stored)
			}
		})
	}
}
