// Package records has the commands that produce, consume and copy records.
package records

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/admin/replay"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/cli/flags"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
)

const produceHelp = `It sends each VALUE; without any, or with -, it reads standard input. Keys go to the same partitions as with Java's producer.
It succeeds only if the cluster has acknowledged every record. It refuses a tombstone whose key it finds in another partition.
It warns of a record that lacks the topic's schema or misses its key's partition, and of a tombstone that erases nothing.

  --input lines   a record for each line, empty ones too
  --input json    a line of 'chancery consume -o json' or 'kcat -J' for each record; only "value" is required
  --input raw     all input is one record
  --input auto    json if the first line has all fields of consume's output, else the lines that are not empty

With --value-schema or --key-schema, that part is given as JSON and sent as Avro, Protobuf or JSON Schema of a registry.

JSON with partitions or timestamps is checked against the topic before any of it is sent: all of it, or the first 256 MiB or 10 s.
To copy a topic, use 'chancery topics copy'.`

type produceFlags struct {
	recordReader
	acks, compression, partitioner string
	create                         bool
	// saved, if set, is read in place of standard input.
	saved io.Reader
}

// Produce defines 'chancery produce'.
func Produce(f *pflag.FlagSet) session.Command {
	p := produceFlags{recordReader: recordReader{input: inputAuto, partition: browse.AnyPartition}, acks: "all", compression: "none"}
	f.FuncP("key", "k", "the `KEY` of all records", func(key string) error { p.key = []byte(key); return nil })
	f.StringVar(&p.keySeparator, "key-separator", "", "split each line into key and value at the first `TEXT`, such as : or '\\t'")
	f.FuncP("header", "H", "add a header `KEY=VALUE`; repeatable", func(text string) error {
		key, value, ok := strings.Cut(text, "=")
		if !ok {
			return errors.New("expected KEY=VALUE")
		}
		p.headers = append(p.headers, kgo.RecordHeader{Key: key, Value: []byte(value)})
		return nil
	})
	f.BoolVar(&p.tombstone, "tombstone", false, "send empty values as null; with --key, send one tombstone")
	flags.Choice(f, &p.input, "input", "i", "input `FORMAT`", inputAuto, inputLines, output.FormatJSON, formatRaw)
	p.add(f)
	flags.Choice(f, &p.partitioner, "partitioner", "", "place keys as the producers of a `LIBRARY` do",
		string(replay.Java), string(replay.Librdkafka), string(replay.Sarama))
	p.schemas.add(f)
	f.BoolVar(&p.create, "create", false, "create the topic with the cluster's defaults if it does not exist")
	f.BoolVar(&p.anyTenant, "any-tenant", false, "also send lines of JSON that name the topic of another tenant")
	flags.Compression(f, &p.compression)
	flags.Choice(f, &p.acks, "acks", "", "how many `REPLICAS` must confirm", "all", "1")
	return session.Command{
		Use: "produce TOPIC[:PARTITION] [VALUE...]", Short: "Send records to a topic", Long: produceHelp,
		Examples: []string{
			`produce orders -k alice -H trace=7 '{"amount": 120}'`, "produce orders --key-separator : < keyed.txt",
			"produce prices -k apple --tombstone", "produce images --input raw < logo.png",
			"produce orders --repartition < saved.jsonl", `produce orders --value-schema orders-value '{"amount": 120}'`,
		},
		Unbounded: true, Risky: true, Complete: session.FirstThen(session.TopicNames, nil),
		Unchecked: kafkaadmin.UncheckedInWrites,
		Run:       p.run,
	}
}

func (p *produceFlags) run(ctx context.Context, s *session.Session, args []string) error {
	selections, err := session.ParseSelections(args[:1])
	if err != nil {
		return err
	}
	if err := s.Exclusive("key", "key-separator"); err != nil {
		return err
	}
	if err := s.Exclusive("repartition", "keep-partitions"); err != nil {
		return err
	}
	target := selections[0]
	p.topic = target.Topic
	values := args[1:]
	if len(target.Partitions) > 1 {
		return session.Usagef("%q: expected at most one partition", args[0])
	} else if len(target.Partitions) == 1 {
		p.partition = target.Partitions[0]
	}
	if slices.Equal(values, []string{"-"}) && s.Cmd.ArgsLenAtDash() < 0 { // A lone - means standard input, unless the command has --.
		values = nil
	} else if p.tombstone && p.key != nil && len(values) == 0 {
		values = []string{""}
	}
	p.keySeparator = unescapeFlag(p.keySeparator)
	if len(values) > 0 && p.input == inputAuto {
		p.input = inputLines
	}
	if p.tombstone {
		if err := s.Confirm(ctx); err != nil {
			return err
		}
	}
	if err := p.schemas.load(ctx, s, target.Topic); err != nil {
		return err
	}
	if err := p.checkValues(values); err != nil {
		return err
	}
	return p.send(ctx, s, target, values)
}

// send sends the values, or else the input. A dry run reads and checks all of it.
func (p *produceFlags) send(ctx context.Context, s *session.Session, target kafkaadmin.Selection, values []string) error {
	out, destination, err := p.producer(ctx, s, target)
	if err != nil {
		return err
	}
	defer out.close()

	// Reading and delivering have separate contexts. An interrupt, a bad line or a refused record ends the reading, but the records that were
	// sent before are still delivered. Only the watcher abandons those, if acknowledgments stop coming.
	delivering, abandon := context.WithCancelCause(context.WithoutCancel(ctx))
	reading, stopReading := context.WithCancelCause(ctx)
	defer stopReading(nil)
	d := &delivery{partitions: map[int32]*delivered{}, fail: stopReading}
	var watcher sync.WaitGroup
	watcher.Go(func() { abandon(d.watch(delivering, s, out)) })
	var line, sent int64
	registry, _ := s.Registry(ctx, p.schemas.registry) // Here it serves only warnings.
	fitter := newFitter(ctx, s, registry, destination, replay.Placement(p.partitioner))
	ahead := &lookahead{replayFlags: p.replayFlags, partition: p.partition, destination: destination, stop: stopReading, send: func(line int64, r *kgo.Record) {
		r.Partition = fitter.partitionOf(r)
		r.Topic = target.Topic
		sent++
		if !s.DryRun {
			out.produce(delivering, r, d.promise(line))
		}
	}}
	// Input that must fit a schema is checked before any of it is sent, if it is at hand: arguments or a file, but not a pipe or a terminal.
	ahead.holdsAll = s.DryRun || (len(p.schemas.encoders) > 0 && (len(values) > 0 || inputLeft(s) > 0))
	err = p.feed(reading, s, values, func(piece []byte, r *kgo.Record, err error) error {
		line++
		if err == nil && r != nil && p.isJSON() && bytes.Contains(piece, []byte(`"decoded_`)) {
			r.Topic = target.Topic // Its tenant decides which schema an id names.
			err = p.schemas.checkDecoded(ctx, s, piece, r, registry)
		}
		if err == nil && r != nil && s.DryRun {
			err = p.checkSize(r, out, destination)
		}
		if err != nil {
			return fmt.Errorf("line %d: %w", line, err)
		}
		if r != nil && r.Key != nil && r.Value == nil {
			if err := s.Confirm(ctx); err != nil {
				return fmt.Errorf("line %d is a tombstone, and %w", line, err)
			}
		}
		if r != nil {
			err = fitter.check(ctx, line, r)
		}
		if r != nil && err == nil {
			err = ahead.add(line, r)
		}
		if err != nil {
			return err
		}
		return context.Cause(reading)
	})
	if err == nil {
		err = ahead.release()
	} else if ahead.discard() {
		err = errors.Join(err, errors.New("nothing was sent"))
	}
	out.flush(delivering)
	abandon(nil)
	watcher.Wait()
	if s.DryRun {
		s.Note("Checked %s.", phrase.Count(sent, "record"))
		return s.DoneUnless(err, "TOPIC", session.StatusValid, target.Topic)
	}
	return d.report(s, sent, err, p.saved == nil)
}

// checkSize is for a dry run. What compression saves, only the cluster can judge.
func (p *produceFlags) checkSize(r *kgo.Record, out *producer, d *replay.Destination) error {
	switch least := replay.LeastBatchBytes(r); {
	case least > out.recordBytes:
		return fmt.Errorf("the record would be refused as too large: max.request.size is %d", out.recordBytes)
	case least > d.MaxBatchBytes && !d.Unchecked && p.compression == "none":
		return fmt.Errorf("the record %s", d.Explain(replay.TooLarge))
	}
	return nil
}

func (p *produceFlags) feed(ctx context.Context, s *session.Session, values []string, send takePiece) error {
	for _, value := range values {
		piece := []byte(value)
		r, err := p.record(piece)
		if err := send(piece, r, err); err != nil {
			return err
		}
	}
	if len(values) > 0 {
		return nil
	}
	if p.saved != nil {
		return p.records(p.saved, send)
	}
	typed := output.IsTerminal(s.Cmd.InOrStdin())
	if typed {
		s.Say("Type a record on each line, and Ctrl-D to finish.")
	}
	err := p.records(session.Interruptible(ctx, s.Cmd.InOrStdin()), send)
	if typed && s.Cmd.Context().Err() != nil {
		return nil //nolint:nilerr // Ctrl-C is a normal way to stop typing.
	}
	return err
}

// producer returns a producer whose batches fit the topic.
func (p *produceFlags) producer(ctx context.Context, s *session.Session, target kafkaadmin.Selection) (*producer, *replay.Destination, error) {
	ctx, cancel := s.Step(ctx)
	defer cancel()
	limit := s.Target.Get("max.request.size")
	largest, err := strconv.Atoi(cmp.Or(limit, strconv.Itoa(maxBatchBytes)))
	if err != nil {
		return nil, nil, fmt.Errorf("max.request.size is %q: expected a number of bytes", limit)
	}
	d, err := p.destination(ctx, s, target)
	if err != nil {
		return nil, nil, err
	}
	options := append(s.Client.Opts(), kgo.ProducerLinger(2*time.Millisecond),
		kgo.ProducerBatchCompression(flags.CodecNamed(p.compression)), kgo.RecordPartitioner(partitioner{}),
		// --timeout becomes a number of retries, which take about a second each. franz-go's own delivery timeout counts from a record's
		// timestamp, and so would fail every old record at once.
		kgo.RecordRetries(max(3, int(s.Timeout.Seconds()*2/3))))
	if p.acks == "1" {
		options = append(options, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	}
	out, err := newProducer(options, min(d.MaxBatchBytes, largest), largest)
	return out, d, err
}

// destination describes the topic, after creating it if that is wanted.
func (p *produceFlags) destination(ctx context.Context, s *session.Session, target kafkaadmin.Selection) (*replay.Destination, error) {
	d, err := replay.Describe(ctx, s.Admin, target.Topic)
	if p.create && errors.Is(err, kerr.UnknownTopicOrPartition) { // It is tried only now, since it needs a right even if the topic exists.
		return p.createTopic(ctx, s, target.Topic)
	}
	if err == nil && len(target.Partitions) > 0 {
		_, err = s.Admin.Partitions(ctx, target)
	}
	if err == nil && s.DryRun {
		_, err = s.Admin.Admitted(ctx, kafkaadmin.Writing, target.Topic)
	}
	return d, err
}

func (p *produceFlags) createTopic(ctx context.Context, s *session.Session, topic string) (*replay.Destination, error) {
	if s.DryRun || p.partition > 0 {
		planned, err := s.Admin.CreateTopics(ctx, kafkaadmin.TopicSpec{IfNotExists: true, ValidateOnly: true}, topic)
		switch n := cmp.Or(planned...).PartitionCount; {
		case err != nil:
			return nil, err
		case n > 0 && p.partition >= n:
			return nil, fmt.Errorf("nothing was changed: topic %q would have no partition %d; create it with 'chancery topics create -p'", topic, p.partition)
		case s.DryRun:
			d := replay.NewDestination(topic, max(1, int(n)), nil)
			d.Unchecked = true // Its configs would be the cluster's defaults.
			return d, nil
		}
	}
	if _, err := s.Admin.CreateTopics(ctx, kafkaadmin.TopicSpec{IfNotExists: true}, topic); err != nil {
		return nil, err
	}
	return replay.Describe(ctx, s.Admin, topic)
}

// checkValues finds a malformed argument before the topic is created, or the arguments before it are sent.
func (p *produceFlags) checkValues(values []string) error {
	for i, value := range values {
		_, err := p.record([]byte(value))
		if err != nil && i > 0 {
			err = fmt.Errorf("%w\nnothing was sent", err)
		}
		if err != nil {
			return fmt.Errorf("line %d: %w", i+1, err)
		}
	}
	return nil
}

// delivered sums up the acknowledged records of a partition.
type delivered struct {
	kafkaadmin.TopicPartition
	Records     int64 `json:"records"`
	FirstOffset int64 `json:"first_offset"`
	LastOffset  int64 `json:"last_offset"`
}

// delivery collects acknowledgments.
type delivery struct {
	fail context.CancelCauseFunc

	mu           sync.Mutex
	partitions   map[int32]*delivered
	acknowledged int64
	err          error
}

func (d *delivery) failed(err error) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.err == nil {
		d.err = err
	}
	d.fail(err)
	return err
}

func (d *delivery) promise(line int64) func(*kgo.Record, error) {
	return func(r *kgo.Record, err error) {
		if err != nil {
			_ = d.failed(fmt.Errorf("line %d: %w", line, err))
			return
		}
		d.mu.Lock()
		defer d.mu.Unlock()
		p := d.partitions[r.Partition]
		if p == nil {
			p = &delivered{TopicPartition: kafkaadmin.TopicPartition{Topic: r.Topic, Partition: r.Partition}, FirstOffset: r.Offset}
			d.partitions[r.Partition] = p
		}
		p.LastOffset = r.Offset
		p.Records++
		d.acknowledged++
	}
}

// watch shows progress, and gives up if records wait for --timeout without any being acknowledged. An idempotent producer
// would retry a request with an unknown outcome forever.
func (d *delivery) watch(ctx context.Context, s *session.Session, out *producer) error {
	bar := s.Progress()
	lastChange := time.Now()
	last := int64(0)
	defer bar.Clear()
	for lifecycle.Sleep(ctx, output.ProgressInterval) == nil {
		d.mu.Lock()
		n := d.acknowledged
		d.mu.Unlock()
		if n != last || out.idle() {
			lastChange = time.Now()
			last = n
		} else if time.Since(lastChange) > s.Timeout {
			return d.failed(fmt.Errorf("waiting for acknowledgments: %w", context.DeadlineExceeded))
		}
		if !output.IsTerminal(s.Cmd.InOrStdin()) {
			bar.Update(time.Now(), inputLeft(s), phrase.Count(n, "record")+" sent")
		}
	}
	return nil
}

// report returns the first failure, and says how far the sending has come by then.
func (d *delivery) report(s *session.Session, sent int64, inputErr error, withTable bool) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	err := d.err
	if err == nil {
		err = inputErr
	}
	if err != nil && sent > 0 {
		defer s.Say("Stopped with %s sent and %d acknowledged.", phrase.Count(sent, "record"), d.acknowledged)
	}
	if !withTable {
		return err
	}
	rows := slices.SortedFunc(maps.Values(d.partitions), func(a, b *delivered) int { return cmp.Compare(a.Partition, b.Partition) })
	return session.List(s, "records in the input", rows, err, "PARTITION RECORDS FIRST-OFFSET LAST-OFFSET", func(p *delivered) output.Row {
		return output.Row{p.Shown(), p.Records, p.FirstOffset, p.LastOffset}
	})
}

// inputLeft returns the unread bytes of standard input, or -1 if it is not a file.
func inputLeft(s *session.Session) int64 {
	f, ok := s.Cmd.InOrStdin().(*os.File)
	if !ok {
		return -1
	}
	info, statErr := f.Stat()
	position, err := f.Seek(0, io.SeekCurrent)
	if statErr != nil || err != nil {
		return -1
	}
	return info.Size() - position
}
