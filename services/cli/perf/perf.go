package perf

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/admin/load"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/cli/flags"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
)

const (
	perfTopicPrefix = "chancery-perf-"
	// perfFillBytes is what 'perf consume' writes before it reads.
	perfFillBytes      = 256 << 20
	perfMaxBytes       = 10 << 30
	perfMaxRecordBytes = 100 << 20

	perfHelp = "It creates a topic named " + perfTopicPrefix + "ID, and deletes it at the end, also when it is interrupted. It is one client with\n" +
		"your credentials and quotas, and may itself be the limit: watch its CPU, and run several."
)

// perfRun is one run of a perf command.
type perfRun struct {
	load.Load
	spec              kafkaadmin.TopicSpec
	duration, warmUp  time.Duration
	acks, compression string
	linger            time.Duration
	force             bool
}

func perfProduce(f *pflag.FlagSet) session.Command {
	return perfCommand(f, session.Command{
		Use: "produce", Short: "Measure how fast records are acknowledged",
		Long:      "Without --rate the latency includes the wait in a full buffer of 32 MiB.",
		Examples:  []string{"perf produce", "perf produce --record-size 100 --rate 5MiB -p 12 --duration 1m"},
		Unchecked: kafkaadmin.UncheckedInWrites,
	}, &perfRun{Load: load.Load{MaxBytes: perfMaxBytes}})
}

func perfConsume(f *pflag.FlagSet) session.Command {
	return perfCommand(f, session.Command{
		Use: "consume", Short: "Measure how fast records are read",
		Long:      "It fills its topic, and then reads it again and again, mostly from the cluster's memory. With --topic it only reads.",
		Examples:  []string{"perf consume", "perf consume --topic orders"},
		Unchecked: kafkaadmin.UncheckedInWrites,
	}, &perfRun{Load: load.Load{MaxBytes: perfFillBytes}})
}

func perfLatency(f *pflag.FlagSet) session.Command {
	return perfCommand(f, session.Command{
		Use: "latency", Short: "Measure the time from a producer to a consumer",
		Long:      "A record's latency counts from when it was due, so a stall counts for all the records that it holds back.",
		Examples:  []string{"perf latency", "perf latency --rate 10MiB -c min.insync.replicas=2"},
		Unchecked: kafkaadmin.UncheckedInWrites,
	}, &perfRun{Load: load.Load{MaxBytes: perfMaxBytes, BytesPerSecond: 1 << 20}})
}

func bytesFlag(f *pflag.FlagSet, value *int64, name, usage string) {
	if *value > 0 {
		usage += " (default " + strings.ReplaceAll(phrase.SizeCell(*value), " ", "") + ")"
	}
	f.Func(name, usage, func(text string) (err error) {
		*value, err = kafkaadmin.ParseRate(text)
		if err != nil {
			return errors.New("expected bytes, such as 100, 50MB or 1.5GiB")
		}
		return nil
	})
}

func perfCommand(f *pflag.FlagSet, spec session.Command, r *perfRun) session.Command {
	recordBytes := int64(1 << 10)
	r.spec.Configs = map[string]string{"retention.ms": "3600000"}
	r.acks = "all"
	r.compression = "none"
	spec.Long += "\n" + perfHelp
	spec.Unbounded = true
	spec.Risky = true
	spec.Exclusive = []string{"topic", "partitions", "replication-factor", "config"}
	flags.Duration(f, &r.duration, "duration", 10*time.Second, "how long to measure")
	flags.Duration(f, &r.warmUp, "warm-up", 2*time.Second, "how long to run before that")
	bytesFlag(f, &recordBytes, "record-size", "the `SIZE` of each value")
	bytesFlag(f, &r.BytesPerSecond, "rate", "produce this `SIZE` a second")
	bytesFlag(f, &r.MaxBytes, "limit", "write no more than this `SIZE` in all")
	flags.Choice(f, &r.acks, "acks", "", "the `REPLICAS` that acknowledge a record", "all", "1")
	flags.Compression(f, &r.compression)
	flags.Duration(f, &r.linger, "linger", 0, "how long the producer waits to fill a batch")
	f.Int32VarP(&r.spec.Partitions, "partitions", "p", 6, "`N` partitions")
	f.Int16VarP(&r.spec.ReplicationFactor, "replication-factor", "r", 0, "`N` replicas (default: the cluster's default.replication.factor)")
	flags.Pairs(f, r.spec.Configs, "config", "c", "a topic config as `KEY=VALUE`")
	f.StringVarP(&r.Topic, "topic", "t", "", "use the existing `TOPIC` instead, and leave it as it is afterwards")
	if spec.Use != "consume" {
		f.BoolVar(&r.force, "force", false, "write to --topic even if it has records")
	}
	spec.Run = func(ctx context.Context, s *session.Session, _ []string) (err error) {
		switch {
		case r.duration <= 0 || r.warmUp < 0:
			return session.Usagef("expected a --duration above 0, and a --warm-up of 0 or more")
		case recordBytes < load.MinRecordBytes || recordBytes > perfMaxRecordBytes:
			return session.Usagef("--record-size %d: expected %d bytes to %s", recordBytes, load.MinRecordBytes, phrase.SizeCell[int64](perfMaxRecordBytes))
		case s.Cmd.Flags().Changed("topic") && r.Topic == "":
			return session.Usagef("--topic is empty")
		}
		r.RecordBytes, r.Client = int(recordBytes), append(s.Client.Opts(), r.producerOptions(int32(recordBytes), s.Timeout)...)
		own := r.Topic == ""
		if own {
			r.Topic = perfTopicPrefix + strings.ToLower(rand.Text()[:8])
			if s.DryRun {
				return s.DoneUnless(r.createTopic(ctx, s), "TOPIC", session.StatusValid, r.Topic)
			}
			// A creation that timed out may have happened.
			defer func() { err = errors.Join(err, dropPerfTopic(ctx, s, r.Topic, err)) }()
		}
		work, err := r.prepare(ctx, s, own)
		if err != nil || s.DryRun {
			return s.DoneUnless(err, "TOPIC", session.StatusValid, r.Topic)
		}
		return r.measure(ctx, s, work)
	}
	return spec
}

func (r *perfRun) producerOptions(recordBytes int32, timeout time.Duration) []kgo.Opt {
	const batchOverhead, defaultBatchBytes = 1 << 10, 1_000_012
	options := []kgo.Opt{
		kgo.ProducerBatchCompression(flags.CodecNamed(r.compression)), kgo.ProducerLinger(r.linger), kgo.RecordDeliveryTimeout(max(timeout, time.Second)),
		kgo.ProducerBatchMaxBytes(max(defaultBatchBytes, recordBytes+batchOverhead)), kgo.BrokerMaxWriteBytes(2 * perfMaxRecordBytes),
	}
	if r.acks != "all" {
		options = append(options, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite(), kgo.MaxProduceRequestsInflightPerBroker(5))
	}
	return options
}

// dropPerfTopic deletes the run's own topic, also after an interrupt. failure is the run's error, which may show that the user was not
// allowed to create the topic.
func dropPerfTopic(ctx context.Context, s *session.Session, topic string, failure error) error {
	if errors.Is(failure, kerr.TopicAuthorizationFailed) && errors.Is(failure, errNoPerfTopic) {
		return nil
	}
	ctx, cancel := s.Step(context.WithoutCancel(ctx))
	defer cancel()
	if _, err := s.Admin.DeleteTopics(ctx, topic); err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
		return fmt.Errorf("the topic may be left: remove it with '%s': %w", s.Suggest("chancery topics delete "+topic), err)
	}
	return nil
}

var errNoPerfTopic = errors.New("cannot create a topic for the measurement; --topic uses one that exists")

func (r *perfRun) createTopic(ctx context.Context, s *session.Session) error {
	ctx, cancel := s.Step(ctx)
	defer cancel()
	r.spec.ValidateOnly = s.DryRun
	if _, err := s.Admin.CreateTopics(ctx, r.spec, r.Topic); err != nil {
		return fmt.Errorf("%w: %w", errNoPerfTopic, err)
	}
	return nil
}

// prepare makes the topic ready, and returns the work to measure. own means that the run creates its own topic, instead of using --topic.
func (r *perfRun) prepare(ctx context.Context, s *session.Session, own bool) (func(context.Context, load.Observer) error, error) {
	reads := s.Cmd.Name() == "consume"
	if own {
		if err := r.createTopic(ctx, s); err != nil {
			return nil, err
		}
	}
	if own && reads {
		s.Note("Writing %s to read.", phrase.SizeCell(r.MaxBytes))
		if err := r.Produce(ctx, func(int, time.Duration) {}); err != nil {
			return nil, err
		}
		if err := ctx.Err(); err != nil {
			return nil, err
		}
	}
	if reads || !own {
		ends, err := filledPartitions(ctx, s, r.Topic)
		switch {
		case err != nil:
			return nil, err
		case reads && len(ends) == 0:
			return nil, fmt.Errorf("topic %q has no records to read", r.Topic)
		case reads:
			return func(ctx context.Context, observe load.Observer) error { return r.Consume(ctx, ends, observe) }, nil
		case len(ends) > 0 && !r.force:
			return nil, fmt.Errorf("topic %q has records, and its consumers would get made-up ones: add --force, or leave out --topic", r.Topic)
		}
	}
	if s.Cmd.Name() == "latency" {
		return func(ctx context.Context, observe load.Observer) error { return r.EndToEnd(ctx, nil, observe) }, nil
	}
	return r.Produce, nil
}

// filledPartitions returns the end of each partition that has records.
func filledPartitions(ctx context.Context, s *session.Session, topic string) (map[int32]int64, error) {
	ctx, cancel := s.Step(ctx)
	defer cancel()
	partitions, err := s.Admin.Partitions(ctx, kafkaadmin.Selection{Topic: topic})
	if err != nil {
		return nil, err
	}
	bounds, err := s.Admin.Bounds(ctx, partitions, kafkaadmin.ReadUncommitted)
	ends := map[int32]int64{}
	for tp, end := range bounds.End {
		if end > bounds.Start[tp] {
			ends[tp.Partition] = end
		}
	}
	return ends, err
}

// measure runs the work, with a line for each second, and prints the figures of the time after the warm-up.
func (r *perfRun) measure(ctx context.Context, s *session.Session, work func(context.Context, load.Observer) error) error {
	var meter load.Meter
	var total load.Figures
	running, stop := context.WithCancel(ctx)
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- work(running, meter.Observe) }()
	var measured time.Duration
	var err error
	start := time.Now()
	timed := s.Cmd.Name() != "consume" // Reading alone has no latency.
	over := false                      // The work has ended by itself, at --limit or with an error.
	// Each turn covers the interval [from, until), counted from start. That is a second, or less where the warm-up or the run ends.
	for from, end := time.Duration(0), r.warmUp+r.duration; !over && from < end; {
		warming := from < r.warmUp
		until := min(from+time.Second, end)
		if warming {
			until = min(until, r.warmUp)
		}
		select {
		case <-time.After(until - time.Since(start)):
		case err = <-ended:
			over = true
		}
		figures := meter.Take()
		now := time.Since(start)
		line := newPerfResult(figures, now-from, timed).String()
		if warming {
			line += "  (warm-up)"
		} else {
			total.Add(figures)
			measured += now - from
		}
		s.Note("%4.0fs  %s", now.Seconds(), line)
		from = now
	}
	stop()
	if !over {
		err = <-ended
	}
	if err == nil {
		err = ctx.Err()
	}
	switch {
	case total.Records > 0:
		if over && err == nil {
			s.Say("warning: it stopped early, at the --limit of %s", phrase.SizeCell(r.MaxBytes))
		}
		result := newPerfResult(&total, measured, timed)
		return errors.Join(err, s.Print(result, result.table()))
	case err == nil && over:
		return fmt.Errorf("the --limit of %s was reached during the warm-up", phrase.SizeCell(r.MaxBytes))
	}
	if err != nil {
		return err
	}
	return fmt.Errorf("no record arrived in %v: see 'chancery diagnose', or raise --duration", r.duration)
}

type perfResult struct {
	Seconds          float64 `json:"seconds"`
	Records          int64   `json:"records"`
	Bytes            int64   `json:"bytes"`
	RecordsPerSecond int64   `json:"records_per_second"`
	BytesPerSecond   int64   `json:"bytes_per_second"`
	// LatencyMs is nil where there is none to tell.
	LatencyMs *perfLatencies `json:"latency_ms"`
}

type perfLatencies struct {
	P50  float64 `json:"p50"`
	P95  float64 `json:"p95"`
	P99  float64 `json:"p99"`
	P999 float64 `json:"p99_9"`
	Max  float64 `json:"max"`
}

func newPerfResult(f *load.Figures, d time.Duration, timed bool) perfResult {
	seconds := max(d, time.Microsecond).Seconds()
	r := perfResult{d.Round(time.Millisecond).Seconds(), f.Records, f.Bytes, int64(float64(f.Records) / seconds), int64(float64(f.Bytes) / seconds), nil}
	if ms := func(share float64) float64 { return float64(f.Quantile(share).Microseconds()) / 1000 }; timed && f.Records > 0 {
		r.LatencyMs = &perfLatencies{ms(0.5), ms(0.95), ms(0.99), ms(0.999), ms(1)}
	}
	return r
}

func (r perfResult) String() string {
	line := fmt.Sprintf("%10s/s  %8d records/s", phrase.SizeCell(r.BytesPerSecond), r.RecordsPerSecond)
	if l := r.LatencyMs; l != nil {
		line += fmt.Sprintf("  p50 %.2f ms  p99 %.2f ms  max %.2f ms", l.P50, l.P99, l.Max)
	}
	return line
}

func (r perfResult) table() output.Table {
	header := "RECORDS SIZE RECORDS/S BYTES/S"
	cells := output.Row{r.Records, phrase.SizeCell(r.Bytes), r.RecordsPerSecond, phrase.SizeCell(r.BytesPerSecond)}
	if l := r.LatencyMs; l != nil {
		header += " P50-MS P95-MS P99-MS P99.9-MS MAX-MS"
		cells = slices.Concat(cells, output.Map([]float64{l.P50, l.P95, l.P99, l.P999, l.Max}, func(ms float64) any { return fmt.Sprintf("%.2f", ms) }))
	}
	return output.Table{Header: header, Rows: []output.Row{cells}}
}
