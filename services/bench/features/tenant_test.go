package features_test

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
)

// BenchmarkNoisyTenant measures one tenant's produce latency while another offers multiples of its limit.
func BenchmarkNoisyTenant(b *testing.B) {
	const (
		recordBytes, limitRecords, quietRecords = 1024, 2000, 500
		noisyClients                            = 4
		warmUp, window                          = 3 * time.Second, 5 * time.Second
	)
	c := testkit.StartLimitedTenant(b, "ACME,PLAINTEXT", testkit.PlaygroundOptions{Controllers: 1, Coordinators: 1})
	c.Run(b, "tenants create quiet listeners=PLAINTEXT")
	c.Limit(b, "produce.byte.rate", limitRecords*recordBytes)
	dial := func(bootstrap []string, opts ...kgo.Opt) *kgo.Client {
		cl, err := testkit.Dial(bootstrap, append(opts, kgo.ProducerBatchCompression(kgo.NoCompression()))...)
		if err != nil {
			b.Fatal(err)
		}
		return cl
	}
	quiet := dial(c.Bootstrap, kgo.ProducerLinger(0))
	value := make([]byte, recordBytes)
	defer quiet.Close()
	for _, cl := range []*kgo.Client{dial(c.Bootstrap), dial(c.OwnBootstrap)} {
		if _, err := kadm.NewClient(cl).CreateTopic(b.Context(), 6, 3, nil, "events"); err != nil {
			b.Fatal(err)
		}
		cl.Close()
	}
	// offer is an open loop: it never waits for a response, and drops what the client cannot buffer.
	offer := func(cl *kgo.Client, perSecond int, tick time.Duration, done func(latency time.Duration, err error)) {
		began := time.Now()
		sent := 0
		for range time.Tick(tick) {
			now := time.Now()
			if now.Sub(began) > warmUp+window {
				return
			}
			for ; float64(sent) < now.Sub(began).Seconds()*float64(perSecond); sent++ {
				cl.TryProduce(context.Background(), &kgo.Record{Topic: "events", Value: value}, func(_ *kgo.Record, err error) {
					if time.Since(began) > warmUp {
						done(time.Since(now), err)
					}
				})
			}
		}
	}
	var latencies [3][]time.Duration
	var written [3]atomic.Int64
	for b.Loop() {
		for round, multiple := range []int{0, 1, 10} {
			var noise sync.WaitGroup
			for range noisyClients {
				// Java's batch size. With batches of 1 MB, the debt of the first requests would outlast the warm-up.
				cl := dial(c.OwnBootstrap, kgo.ProducerBatchMaxBytes(16<<10))
				noise.Go(func() {
					defer cl.Close()
					offer(cl, multiple*limitRecords/noisyClients, 10*time.Millisecond, func(_ time.Duration, err error) {
						if err == nil {
							written[round].Add(1)
						}
					})
				})
			}
			offer(quiet, quietRecords, time.Second/quietRecords, func(latency time.Duration, err error) {
				latencies[round] = append(latencies[round], latency)
				if err != nil {
					b.Errorf("the quiet tenant's write failed: %v", err)
				}
			})
			quiet.Flush(b.Context())
			noise.Wait()
			// The gateways work off what the closed connections had sent.
			c.AwaitUsage(b.Context(), b, "max.connections", 0, 0)
		}
	}
	var p99 [3]float64
	for round, name := range []string{"alone", "1x", "10x"} {
		slices.Sort(latencies[round])
		p99[round] = latencies[round][len(latencies[round])*99/100].Seconds() * 1000
		b.ReportMetric(p99[round], "p99-ms-"+name)
	}
	b.ReportMetric(p99[2]/p99[0], "p99-10x/alone")
	b.ReportMetric(float64(written[2].Load())/(limitRecords*window.Seconds()*float64(b.N)), "rate-10x/limit")
}
