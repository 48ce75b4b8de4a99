//go:build linux

package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"chancery.example/chancery.git/services/testkit"
)

// farRoundTrip is so long that round trips and not the machine set the rates.
const farRoundTrip = 200 * time.Millisecond

// farWork is a fixed amount of work at the first node, while that is far from its callers. Its result is in MiB for each round trip.
type farWork struct {
	name string
	run  func(c *limited, b *testing.B, topic string) float64
}

func farWorks() []farWork {
	catchingUp := func(partitions int32, bytes int64) func(*limited, *testing.B, string) float64 {
		return func(c *limited, b *testing.B, topic string) float64 { return c.catchUp(b, topic, partitions, bytes) }
	}
	producing := func(partitions int32) func(*limited, *testing.B, string) float64 {
		return func(c *limited, b *testing.B, topic string) float64 { return c.produceBurst(b, topic, partitions) }
	}
	return []farWork{
		{"at a distance, a follower with 48 MiB in 16 partitions", catchingUp(16, 48<<20)},
		{"at a distance, a follower with 12 MiB in one partition", catchingUp(1, 12<<20)},
		{"at a distance, 64 producers to 64 partitions", producing(64)},
		{"at a distance, 64 producers to 4 partitions", producing(4)},
	}
}

func compareFarWorks(b *testing.B, clusters []*limited, works []farWork) (lines []string) {
	for w, work := range works {
		line := work.name + ", MiB in a round trip"
		for _, c := range clusters {
			var rates []float64
			for round := range *turnRounds {
				topic := fmt.Sprintf("far-%d-%d", w, round)
				rates = append(rates, work.run(c, b, topic))
				c.links[firstNode].SetRoundTrip(0)
				_, err := c.target.admin().DeleteTopic(b.Context(), topic)
				testkit.Must(b, err)
			}
			fmt.Fprintf(os.Stderr, "measured %s in %s: %.1f\n", work.name, c.name, rates)
			line += fmt.Sprintf("\t%.1f to %.1f", slices.Min(rates), slices.Max(rates))
		}
		lines = append(lines, line+"\t")
	}
	return lines
}

func mibPerRoundTrip(bytes int64, took time.Duration) float64 {
	return float64(bytes) / (1 << 20) * farRoundTrip.Seconds() / took.Seconds()
}

// catchUp starts a follower that has missed so many bytes. The time runs from the first records that leave the leader to the last, and
// one round trip is added for the first fetch.
func (c *limited) catchUp(b *testing.B, topic string, partitions int32, bytes int64) float64 {
	const follower, handshakeBytes = "storage-2", 256 << 10
	testkit.Must(b, placing(topic, partitions, nil, 1, 2)(b.Context(), c.target))
	c.playground.Stop(follower)
	testkit.Must(b, filling(topic, partitions, bytes)(b.Context(), c.target))
	link := c.links[firstNode]
	link.SetRoundTrip(farRoundTrip)
	before := link.Out.Bytes()
	ctx, cancel := context.WithTimeout(b.Context(), startTimeout)
	defer cancel()
	passed := func(bytes int64) time.Time {
		for link.Out.Bytes()-before < bytes {
			testkit.Must(b, pause(ctx, 5*time.Millisecond, nil))
		}
		return time.Now()
	}
	c.playground.Start(follower)
	began := passed(handshakeBytes)
	took := passed(bytes).Sub(began) + farRoundTrip
	c.playground.AwaitReady(follower)
	return mibPerRoundTrip(bytes, took)
}

// produceBurst lets each producer send ten requests, five at a time. The gateway is new and has passed on one request, so it has no bulk
// connection yet.
func (c *limited) produceBurst(b *testing.B, topic string, partitions int32) float64 {
	const gateway, producers, requests, inFlight, batchBytes = "gateway-1", 64, 10, 5, 32 << 10
	testkit.Must(b, placing(topic, partitions, nil, 1)(b.Context(), c.target))
	c.playground.Kill(gateway)
	c.playground.Restart(gateway)
	c.links[firstNode].SetRoundTrip(farRoundTrip)
	batch := buildBatch(batchBytes, 1<<10)
	var t tally
	send := func(producers, requests int) {
		routes := slices.Repeat([]route{{address: c.bootstrap[0]}}, producers)
		testkit.Must(b, c.onEach(b.Context(), routes, func(_ context.Context, c *conn, i int) error {
			request := produceLoad{topic: topic, partitionsPerRequest: 1}.frames(batch, []int32{int32(i) % partitions})[0]
			return sendCounted(c, request, requests, inFlight, &t)
		}))
	}
	send(1, 1)
	t.counting.Store(true)
	began := time.Now()
	send(producers, requests)
	took := time.Since(began)
	if failures := t.failures.Load(); failures > 0 {
		b.Errorf("%s in %s: %d answers had an error, the first %d", topic, c.name, failures, t.failureCode.Load())
	}
	return mibPerRoundTrip(producers*requests*batchBytes, took)
}

// sendCounted sends a Produce request so many times, and returns after the last answer.
func sendCounted(c *conn, request []byte, count, inFlight int, t *tally) error {
	sent := 0
	for answered := range count {
		for ; sent < min(answered+inFlight, count); sent++ {
			if _, err := c.Write(request); err != nil {
				return err
			}
		}
		answer, err := c.readFrame()
		if err != nil {
			return err
		}
		if err := countProduced(answer, 0, t); err != nil {
			return err
		}
	}
	return nil
}
