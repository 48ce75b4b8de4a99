//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"chancery.example/chancery.git/services/testkit"
)

const (
	rivalBatchBytes = 100_000
	// rivalBatches is the history of each tenant, which it does not read to its end in one contest.
	rivalBatches = 1600
	// rivalInFlight is the default of the Java producer.
	rivalInFlight = 5
	contestWarmUp = 5 * time.Second
	contestTime   = 10 * time.Second
)

// rival is a tenant that competes with others. Each of its connections has a partition.
type rival struct {
	name, address, topic string
	connections          int
	// wantedShare is the part of the bottleneck that it asks for; 0 means all that it can get.
	wantedShare float64
}

type rivals []*rival

func newRivals(address func() string) rivals {
	return rivals{
		{name: "modest", address: address(), connections: 1, wantedShare: 0.25},
		{name: "narrow", address: address(), connections: 1},
		{name: "wide", address: address(), connections: 16},
	}
}

func (r *rival) at(partition int) place { return place{r.address, r.topic, int32(partition)} }

// createTopic gives the tenant a new topic that node 1 leads.
func (r *rival) createTopic(b *testing.B, partitions, replicas int, configs map[string]string) {
	r.topic = fmt.Sprint(r.name, time.Now().UnixNano())
	topic := kmsg.CreateTopicsRequestTopic{Topic: r.topic, NumPartitions: -1, ReplicationFactor: -1}
	for p := range int32(partitions) {
		assignment := kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: p, Replicas: []int32{1, 2}[:replicas]}
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, assignment)
	}
	for key, value := range configs {
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	c := r.at(0).connect(b.Context(), b)
	defer c.Close()
	var created kmsg.CreateTopicsResponse
	testkit.Must(b, c.exchange(&kmsg.CreateTopicsRequest{Version: 5, TimeoutMillis: 30_000, Topics: []kmsg.CreateTopicsRequestTopic{topic}}, &created))
	testkit.Must(b, kerr.ErrorForCode(created.Topics[0].ErrorCode))
	for p := range r.connections {
		testkit.Must(b, await(b.Context(), "the first write", func(context.Context) error { return write(c, r.at(p).record(100)) }))
	}
}

// fill gives each tenant a topic with a history.
func (rs rivals) fill(b *testing.B, configs map[string]string) {
	for _, r := range rs {
		r.createTopic(b, r.connections, 1, configs)
		c := r.at(0).connect(b.Context(), b)
		for p := range r.connections {
			request := r.at(p).record(rivalBatchBytes)
			for range rivalBatches / r.connections {
				testkit.Must(b, write(c, request))
			}
		}
	}
}

func (r *rival) awaitTiered(b *testing.B) {
	admin := targetAt(b, []string{r.address}).admin()
	testkit.Must(b, await(b.Context(), "the history to leave the disk", func(ctx context.Context) error {
		starts, err := admin.ListLocalLogStartOffsets(ctx, r.topic)
		for _, start := range starts[r.topic] {
			if start.Offset < int64(rivalBatches/r.connections*3/4) {
				return fmt.Errorf("partition %d has offset %d locally", start.Partition, start.Offset)
			}
		}
		return errors.Join(err, starts.Error())
	}))
}

// contender is the requests of one connection.
type contender struct {
	inFlight int
	// next returns the frame of the next request, and answer reads a response and returns how much it was worth.
	next   func() []byte
	answer func(*conn) (int, error)
}

// run sends requests until the connection ends. It stays below a rate, unless that is 0.
func (k contender) run(ctx context.Context, c *conn, perSecond float64, got *atomic.Int64) error {
	began := time.Now()
	for unanswered := 0; ; unanswered-- {
		for ; unanswered < k.inFlight; unanswered++ {
			if _, err := c.Write(k.next()); err != nil {
				return err
			}
		}
		amount, err := k.answer(c)
		if err != nil {
			return err
		}
		total := got.Add(int64(amount))
		if perSecond == 0 {
			continue
		}
		due := began.Add(time.Duration(float64(total) / perSecond * float64(time.Second)))
		if err := pause(ctx, time.Until(due), nil); err != nil {
			return err
		}
	}
}

// contest returns what each tenant gets in a second. capacity is what they can get together.
func (rs rivals) contest(b *testing.B, capacity float64, warmUp, measured time.Duration, contend func(place) contender) []float64 {
	ctx, stop := context.WithCancel(b.Context())
	defer stop()
	var running errgroup.Group
	got := make([]atomic.Int64, len(rs))
	for i, r := range rs {
		for p := range r.connections {
			c := r.at(p).connect(ctx, b)
			running.Go(func() error { return ended(ctx, contend(r.at(p)).run(ctx, c, r.wantedShare*capacity, &got[i])) })
		}
	}
	time.Sleep(warmUp)
	rates := make([]float64, len(rs))
	for i := range rs {
		rates[i] = -float64(got[i].Load()) / measured.Seconds()
	}
	time.Sleep(measured)
	for i := range rs {
		rates[i] += float64(got[i].Load()) / measured.Seconds()
	}
	stop()
	testkit.Must(b, running.Wait())
	return rates
}

// report shows each tenant's part of the capacity. The fair ones are 25, 37.5 and 37.5 %.
func (rs rivals) report(b *testing.B, capacity float64, contend func(place) contender) {
	var rates []float64
	for b.Loop() {
		rates = rs.contest(b, capacity, contestWarmUp, contestTime, contend)
	}
	for i, r := range rs {
		b.ReportMetric(100*rates[i]/capacity, "%/"+r.name)
	}
}

func (rs rivals) write(b *testing.B, bottleneck *testkit.Bandwidth, replicas int) {
	for _, r := range rs {
		r.createTopic(b, r.connections, replicas, nil)
	}
	bottleneck.Limit(narrowRate)
	defer bottleneck.Limit(0)
	rs.report(b, narrowRate, writer)
}

func writer(at place) contender {
	request := at.record(rivalBatchBytes)
	return contender{
		inFlight: rivalInFlight,
		next:     func() []byte { return request },
		answer:   func(c *conn) (int, error) { return len(request), readWritten(c) },
	}
}

func (rs rivals) read(b *testing.B, bottleneck *testkit.Bandwidth) {
	bottleneck.Limit(narrowRate)
	defer bottleneck.Limit(0)
	rs.report(b, narrowRate, historyReader)
}

// historyReader has the default limits of the Java consumer.
func historyReader(at place) contender {
	partitions := []kmsg.FetchRequestTopicPartition{{Partition: at.partition, FetchOffset: 1, PartitionMaxBytes: 1 << 20}}
	request := &kmsg.FetchRequest{
		Version: 4, ReplicaID: -1, MaxWaitMillis: 500, MinBytes: 1, MaxBytes: 50 << 20,
		Topics: []kmsg.FetchRequestTopic{{Topic: at.topic, Partitions: partitions}},
	}
	answer := func(c *conn) (int, error) {
		f, err := c.readFrame()
		if err != nil {
			return 0, err
		}
		response := kmsg.FetchResponse{Version: request.Version}
		if err := response.ReadFrom(f[correlationBytes:]); err != nil {
			return 0, err
		}
		got := response.Topics[0].Partitions[0]
		batches := len(got.RecordBatches) / rivalBatchBytes // Each has one record.
		partitions[0].FetchOffset += int64(batches)
		return batches * rivalBatchBytes, kerr.ErrorForCode(got.ErrorCode)
	}
	return contender{inFlight: 1, next: func() []byte { return frame(request, 0) }, answer: answer}
}

// describe asks for the metadata of wide topics, which takes nothing but the gateway's CPU.
func (rs rivals) describe(b *testing.B) {
	for _, r := range rs {
		r.createTopic(b, 500, 1, nil)
	}
	contend := func(at place) contender {
		request := frame(&kmsg.MetadataRequest{Version: 9, Topics: []kmsg.MetadataRequestTopic{{Topic: &at.topic}}}, 0)
		answer := func(c *conn) (int, error) {
			_, err := c.readFrame()
			return 1, err
		}
		return contender{inFlight: rivalInFlight, next: func() []byte { return request }, answer: answer}
	}
	alone := rs[len(rs)-1:].contest(b, 0, 2*time.Second, 3*time.Second, contend)
	rs.report(b, alone[0], contend)
}
