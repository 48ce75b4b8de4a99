package features_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/tiered"
	"chancery.example/chancery.git/services/testkit/wait"
)

// greedyLoad is clients that share a limit and use all they can get. The name is their client id and topic.
type greedyLoad struct {
	name                    string
	batchBytes              int
	fetch, reconnect, owned bool

	bytes   atomic.Int64
	samples []int64
}

// run is one client, which connects to the first of the gateways that is up.
func (l *greedyLoad) run(ctx context.Context, gateways []string) error {
	opts := []kgo.Opt{
		kgo.ClientID(l.name), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0),
		kgo.MetadataMinAge(250 * time.Millisecond), kgo.FetchMaxPartitionBytes(int32(l.batchBytes) + 1000),
		kgo.Dialer(func(ctx context.Context, _, _ string) (conn net.Conn, err error) {
			for _, address := range gateways {
				conn, err = new(net.Dialer).DialContext(ctx, "tcp", address)
				if err == nil {
					break
				}
			}
			return conn, err
		}),
	}
	if l.fetch {
		opts = append(opts, kgo.ConsumeTopics(l.name))
	}
	client, err := testkit.Dial(gateways, opts...)
	if err != nil {
		return err
	}
	defer client.Close()
	for value := make([]byte, l.batchBytes); ctx.Err() == nil; {
		if l.fetch {
			l.bytes.Add(int64(client.PollFetches(ctx).NumRecords() * l.batchBytes))
			continue
		}
		if err := client.ProduceSync(ctx, &kgo.Record{Topic: l.name, Value: value}).FirstErr(); err != nil {
			return err
		}
		l.bytes.Add(int64(l.batchBytes))
		if l.reconnect {
			break
		}
	}
	return nil
}

// BenchmarkClusterLimits measures limits of 1 MiB/s over every 30 seconds, with clients spread 10 : 1 : 0 over three gateways.
// Meanwhile it kills the active controller, and then the busiest gateway.
func BenchmarkClusterLimits(b *testing.B) {
	const (
		limit, small, large = 1 << 20, 16_000, 999_000
		tick, window        = 100 * time.Millisecond, 30 * time.Second
		betweenKills        = 20 * time.Second
	)
	check := func(_ any, err error) {
		if err != nil {
			b.Helper()
			b.Fatal(err)
		}
	}
	properties := tiered.Properties()
	properties["remote.log.storage.manager.class.name"] = "dir"
	properties["rsm.config.dir.path"] = b.TempDir()
	properties["rlmm.config.remote.log.metadata.topic.replication.factor"] = "1"
	properties["quota.scope"] = "cluster"
	c := testkit.StartLimitedTenant(b, "ACME", testkit.PlaygroundOptions{Storage: 1, Gateways: 3, Coordinators: 1, Tiering: 1, Properties: properties})
	loads := []*greedyLoad{
		{name: "produce-16KB", batchBytes: small}, {name: "produce-1MB", batchBytes: large},
		{name: "fetch-16KB", batchBytes: small, fetch: true}, {name: "fetch-1MB", batchBytes: large, fetch: true},
		{name: "reconnect-64KB", batchBytes: 4 * small, reconnect: true},
		{name: "tenant-produce", batchBytes: small, owned: true}, {name: "tenant-cold", batchBytes: small, owned: true, fetch: true},
	}
	gateways := map[bool][]string{false: c.Bootstrap, true: c.OwnBootstrap}
	clients := map[bool]*kgo.Client{}
	for owned, addresses := range gateways {
		client, err := testkit.Dial(addresses, kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0))
		check(nil, err)
		b.Cleanup(client.Close)
		clients[owned] = client
	}
	for _, l := range loads {
		var configs map[string]*string
		if l.owned && l.fetch {
			configs = map[string]*string{"remote.storage.enable": new("true"), "segment.bytes": new("4000000"), "local.retention.bytes": new("1")}
		}
		adm := kadm.NewClient(clients[l.owned])
		check(adm.CreateTopic(b.Context(), 1, 1, configs, l.name))
		for n := 0; l.fetch && n < 25*limit; n += l.batchBytes {
			check(clients[l.owned].ProduceSync(b.Context(), &kgo.Record{Topic: l.name, Value: make([]byte, l.batchBytes)}).First())
		}
		wait.Within(b.Context(), b, "the local segments to be deleted", func() (bool, error) {
			offsets, err := adm.ListLocalLogStartOffsets(b.Context(), l.name)
			return configs == nil || offsets[l.name][0].Offset > 20*limit/small, err
		})
	}
	c.Run(b, fmt.Sprintf("tenants alter acme produce.byte.rate=%d cold.read.byte.rate=%[1]d", limit))
	operator := kadm.NewClient(clients[false])
	check(operator.AlterClientQuotas(b.Context(), []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "client-id"}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: limit}, {Key: "consumer_byte_rate", Value: limit}},
	}}))
	active := testkit.ActiveController(b.Context(), b, c.Bootstrap)

	ctx, cancel := context.WithTimeout(b.Context(), 2*betweenKills+window)
	defer cancel()
	var running sync.WaitGroup
	for _, l := range loads {
		for i, g := 0, gateways[l.owned]; i < 11; i++ {
			running.Go(func() {
				for ctx.Err() == nil {
					if err := l.run(ctx, []string{g[i/10], g[1+i%2]}); err != nil && ctx.Err() == nil {
						b.Errorf("%s: %v", l.name, err)
						return
					}
				}
			})
		}
	}
	running.Go(func() {
		for at := time.Now(); testkit.NextTick(ctx, time.Until(at)); at = at.Add(tick) {
			for _, l := range loads {
				l.samples = append(l.samples, l.bytes.Load())
			}
		}
	})
	for _, victim := range []string{fmt.Sprint("controller-", active-testkit.ControllerIDs), "gateway-1"} {
		testkit.NextTick(ctx, betweenKills)
		c.Kill(victim)
	}
	running.Wait()
	for _, l := range loads {
		var rates []float64
		for i, n := range l.samples[window/tick:] {
			rates = append(rates, float64(n-l.samples[i])/window.Seconds()/limit)
		}
		var ahead []float64
		for at := time.Duration(0); int(at/tick) < len(l.samples); at += 2 * time.Second {
			ahead = append(ahead, float64(l.samples[at/tick])/limit-at.Seconds())
		}
		b.Logf("%s: %.3f of the limit at first, %.3f to %.3f in all; seconds ahead of it: %.1f", l.name, rates[0], slices.Min(rates), slices.Max(rates), ahead)
	}
}
