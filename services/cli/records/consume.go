package records

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/cli/flags"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
)

const consumeHelp = `It reads committed records from the start to the end as it is when the command begins, in order within each partition.
Keys and values are shown as JSON, text or hex; Avro, Protobuf and JSON Schema need a schema registry.
--key-decoder and --value-decoder choose instead: a number, for example, or a message of local .proto files.

  -o json     an object a line, which 'chancery produce' takes back byte for byte
  -o value    only the decoded values, one a line
  -o raw      only the values' bytes, each followed by --delimiter

Several topics, or a pattern with * and ?, are read one after the other, or all at once with --follow, --group or --queue.

--latest-per-key shows a topic as a table: the last record of each key in each partition, sorted by key, and without deleted keys.
It holds the matching ones in memory, and fails if they take more than --max-memory.

With --queue it takes records from a share group, and acknowledges each after printing it. --ack release gives them back and stops
after the first fetch, of one record or up to --limit. That counts as one of their delivery attempts.
With --dry-run it joins no group or queue, and so reads nothing through one.

A filter is a CEL expression. A record that lacks a field which the filter uses does not match.

  record.key, record.value             decoded: an object, a list, text, bytes or null
  record.key_text, record.value_text   the same as text
  record.headers                       the last value of each header; record.header_values has all
  record.topic, record.partition, record.offset, record.timestamp, record.size

` + flags.PositionHelp

// Consume defines 'chancery consume'.
func Consume(f *pflag.FlagSet) session.Command {
	var q browse.Query
	var decoding decoderFlags
	ack := ackAccept
	flags.Position(f, &q.From, "from", "the `POSITION` of the first record (default start)")
	f.Bool("from-beginning", false, "start at the first record, which is the default; a group goes on from its offsets")
	flags.Position(f, &q.To, "to", "stop before this `POSITION` (default end)")
	f.BoolVarP(&q.Follow, "follow", "f", false, "wait for new records until interrupted")
	f.Int64VarP(&q.MaxRecords, "limit", "n", 0, "stop after `N` matching records")
	filter := f.String("filter", "", "only records for which a CEL `EXPRESSION` is true")
	grep := f.String("grep", "", "only records with `TEXT`, in any case, in their key, value or headers")
	f.BoolVar(&q.Uncommitted, "uncommitted", false, "include the records of open and aborted transactions")
	latest := f.Bool("latest-per-key", false, "only the last record of each key, unless that is a tombstone")
	maxMemory := f.String("max-memory", "256MiB", "with --latest-per-key, the `SIZE` that a topic's table may have")
	group := f.StringP("group", "g", "", "follow as a member of `GROUP`, and commit what has been printed")
	queue := f.String("queue", "", "follow as a member of the share `GROUP`")
	flags.Choice(f, &ack, "ack", "", "with --queue, the `ANSWER` for each record", ackAccept, ackRelease, ackReject)
	registry := f.String("schema-registry", "", flags.RegistryHelp)
	decoding.add(f)
	delimiter := f.String("delimiter", "", "the `TEXT` after each value of -o raw and -o value (default: a line feed)")
	return session.Command{
		Use: "consume TOPIC[:PARTITIONS]...", Short: "Read, search or follow the records of topics", Long: consumeHelp,
		Examples: []string{
			"consume orders --from -10m", "consume orders --from end --follow", "consume orders:3 --from 1200 -n 1 -o value | jq .",
			`consume orders --filter 'record.value.amount > 100 && "trace" in record.headers'`,
			"consume counts --key-decoder uuid --value-decoder int64", "consume orders --proto protos/ --value-decoder shop.Order",
			"consume orders -o json > saved.jsonl", "consume 'orders.*' --grep 7f3a", "consume jobs --queue workers -n 1 --ack release",
		},
		Formats:   []string{output.FormatTable, output.FormatWide, output.FormatJSON, output.FormatYAML, output.FormatName, formatValue, formatRaw},
		Unbounded: true, AsksItself: true, Complete: session.TopicNames, Exclusive: []string{"from-beginning", "from", "queue"},
		Unchecked: "Read on the group",
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			selections, err := session.ParseSelections(args)
			if err != nil {
				return err
			}
			if err := s.Exclusive("follow", "to"); err != nil {
				return err
			}
			if err := s.Exclusive("group", "from", "to", "filter", "grep"); err != nil {
				return err
			}
			if err := s.Exclusive("queue", "group", "from", "to", "filter", "grep", "uncommitted"); err != nil {
				return err
			}
			if s.Cmd.Flags().Changed("ack") && *queue == "" {
				return session.Usagef("--ack needs --queue GROUP")
			}
			if s.Cmd.Flags().Changed("limit") && q.MaxRecords < 1 {
				return session.Usagef("--limit %d: expected 1 or more; --from -10 shows the last ten offsets of each partition", q.MaxRecords)
			}
			q.TableBytes, err = tableBytes(s, *latest, *maxMemory)
			if err != nil {
				return err
			}
			q.Patience = s.Timeout
			q.Filter, err = browse.NewFilter(*filter, *grep)
			if err != nil {
				return session.AsUsage(err)
			}
			q.Registry, err = s.Target.Registry(*registry)
			if err != nil {
				return err
			}
			q.Decoders, err = decoding.decoders(ctx)
			if err != nil {
				return err
			}
			selections, err = s.FindSelections(ctx, selections)
			if err != nil {
				return err
			}
			// Any binary value may look as if it named a schema, so only a user who has named a registry is told of those that do not.
			out := recordWriter(s, q.Registry != nil || q.Decoders.Chosen())
			if q.Registry == nil {
				q.Registry, err = s.Registry(ctx, "")
				if err != nil {
					return err
				}
			}
			out.checksKeys = decoding.key != ""
			out.withOutcome = q.Uncommitted && *group == ""
			out.withTopic = len(args) > 1 || session.IsPattern(args[0])
			if s.Cmd.Flags().Changed("delimiter") {
				out.delimiter = unescapeFlag(*delimiter)
			}
			switch {
			case *group != "":
				err = asMember(ctx, s, selections, func(topics []string) error { return consumeInGroup(ctx, s, *group, topics, q, out) })
			case *queue != "":
				err = asMember(ctx, s, selections, func(topics []string) error { return consumeQueue(ctx, s, *queue, ack, topics, q, out) })
			default:
				err = scanAll(ctx, s, selections, q, out)
			}
			s.Warn(out.undecoded)
			follows := q.Follow || *group != "" || *queue != ""
			if follows && s.Cmd.Context().Err() != nil && errors.Is(err, context.Cause(ctx)) {
				return nil // An interrupt is the usual way to stop following.
			}
			return err
		},
	}
}

// tableBytes checks the flags of --latest-per-key, and returns 0 without it.
func tableBytes(s *session.Session, latest bool, maxMemory string) (int64, error) {
	if !latest {
		if s.Cmd.Flags().Changed("max-memory") {
			return 0, session.Usagef("--max-memory needs --latest-per-key")
		}
		return 0, nil
	}
	bytes, err := kafkaadmin.ParseRate(maxMemory)
	if err != nil {
		return 0, session.Usagef("--max-memory %q: expected a size such as 500MB or 2GiB", maxMemory)
	}
	return bytes, s.Exclusive("latest-per-key", "follow", "group", "queue", "uncommitted")
}

// maxFollowed bounds the topics that are followed at once: their fetches wait in line on each connection.
const maxFollowed = 20

const invertedWarning = "warning: --from is after --to, so the range is empty"

var errEnough = errors.New("the limit is reached")

// scanned is what a scan has met. Offsets is the size of its range.
type scanned struct {
	browse.Progress
	offsets int64
}

func scanAll(ctx context.Context, s *session.Session, selections []kafkaadmin.Selection, q browse.Query, out *Writer) error {
	if q.Follow && len(selections) > maxFollowed {
		return session.Usagef("--follow takes up to %d topics, and these are %d: use --group, which takes any number", maxFollowed, len(selections))
	}
	scans, ctx := errgroup.WithContext(ctx)
	if !q.Follow {
		scans.SetLimit(1)
	}
	results := make([]scanned, len(selections))
	for i, selection := range selections {
		q := q
		q.Topic = selection.Topic
		q.Partitions = selection.Partitions
		scans.Go(func() (err error) {
			results[i], err = scan(ctx, s, q, out)
			if err == nil && out.reached(q.MaxRecords) {
				return errEnough
			}
			return err
		})
	}
	if err := scans.Wait(); err != nil && !errors.Is(err, errEnough) {
		return err
	}
	if out.reached(1) {
		return nil
	}
	// No record was printed, so say why.
	var all scanned
	for _, r := range results {
		all.Scanned += r.Scanned
		all.Deleted += r.Deleted
		all.offsets += r.offsets
		all.Inverted = all.Inverted || r.Inverted
	}
	if all.Scanned == 0 && all.Inverted {
		s.Say(invertedWarning)
	} else if all.Scanned == 0 && all.offsets > all.Deleted {
		s.Note("No records in %s, only transaction markers and aborted or compacted records; start earlier with --from.", phrase.Count(all.offsets, "offset"))
	} else if _, endsAtTime := q.To.Time(); all.Scanned == 0 && endsAtTime {
		s.Note("No records in this range, which ends at the first record from --to on. If timestamps are out of order, use --filter on record.timestamp.")
	} else if all.Scanned == 0 {
		s.Note("No records in this range; --follow waits for new ones.")
	} else {
		s.Note("No match among %s.", phrase.Count(all.Scanned, "record"))
	}
	return nil
}

func scan(ctx context.Context, s *session.Session, q browse.Query, out *Writer) (scanned, error) {
	bar := s.Progress()
	var deleted, offsets int64
	warnDeleted := func(p browse.Progress) {
		if p.Deleted > deleted && q.Follow {
			s.Say("warning: %s had been deleted before they could be read", phrase.Count(p.Deleted-deleted, "offset"))
			deleted = p.Deleted
		}
	}
	q.Prepare = out.prepare
	q.OnProgress = func(p browse.Progress) error {
		offsets = max(offsets, p.Rest.Offsets())
		err := out.Flush()
		warnDeleted(p)
		if !q.Follow {
			bar.Update(time.Now(), p.Rest.Offsets(), fmt.Sprintf("%s read, %d matched, %s left", phrase.SizeCell(p.Bytes), p.Matched, phrase.Count(p.Rest.Offsets(), "offset")))
		}
		return err
	}
	// Whatever reads a pipe may print to the same terminal.
	sharesScreen := !isFile(s.Cmd.OutOrStdout())
	p, err := browse.Scan(ctx, s.Client, q, func(r *browse.Record) error {
		if sharesScreen {
			bar.Clear()
		}
		return out.Write(ctx, r, q.MaxRecords)
	})
	bar.Clear()
	if errors.Is(err, errEnough) {
		err = nil
	}
	if errors.Is(err, browse.ErrTableTooLarge) {
		err = fmt.Errorf("%w; raise --max-memory, or select less with --filter or TOPIC:PARTITIONS", err)
	}
	if flushErr := out.Flush(); flushErr != nil {
		err = flushErr
	}
	warnDeleted(p)
	if err != nil {
		return scanned{p, offsets}, err
	}
	if p.Keyless > 0 {
		s.Say("warning: the table leaves out %s without a key", phrase.Count(p.Keyless, "record"))
	}
	if p.FilterFailures > 0 {
		s.Say("warning: the filter could not be applied to %d of %s: %v", p.FilterFailures, phrase.Count(p.Scanned, "record"), p.FilterError)
	}
	if p.Deleted > 0 && !q.Follow {
		return scanned{p, offsets}, fmt.Errorf("only a part of the range was read: %s had been deleted", phrase.Count(p.Deleted, "offset"))
	}
	if p.Unstable > 0 && len(p.Rest) == 0 {
		s.Say("warning: an open transaction holds back %s; --uncommitted shows them", phrase.Count(p.Unstable, "offset"))
	}
	return scanned{p, offsets}, nil
}

// asMember checks the topics, and runs a member of a group on them.
func asMember(ctx context.Context, s *session.Session, selections []kafkaadmin.Selection, run func(topics []string) error) error {
	if err := s.ConfirmRisk(ctx); err != nil { // A member moves its group's offsets.
		return err
	}
	if slices.ContainsFunc(selections, func(s kafkaadmin.Selection) bool { return len(s.Partitions) > 0 }) {
		return session.Usagef("with --group or --queue, the group chooses the partitions")
	}
	step, cancel := s.Step(ctx)
	defer cancel()
	if _, err := s.Admin.Partitions(step, selections...); err != nil || s.DryRun {
		return err
	}
	// Dying of a closed pipe would leave a member behind, which holds its partitions or records until its session expires.
	closedPipe := make(chan os.Signal, 1)
	signal.Notify(closedPipe, syscall.SIGPIPE)
	defer signal.Stop(closedPipe)
	return run(output.Map(selections, func(s kafkaadmin.Selection) string { return s.Topic }))
}

func consumeInGroup(ctx context.Context, s *session.Session, group string, topics []string, q browse.Query, out *Writer) error {
	isolation := kgo.ReadCommitted()
	if q.Uncommitted {
		isolation = kgo.ReadUncommitted()
	}
	member, err := kgo.NewClient(append(s.Client.Opts(), kgo.ConsumerGroup(group), kgo.ConsumeTopics(topics...), kgo.FetchIsolationLevel(isolation),
		kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll(), kgo.Balancers(kgo.RangeBalancer(), kgo.RoundRobinBalancer(), kgo.CooperativeStickyBalancer()))...)
	if err != nil {
		return err
	}
	defer member.CloseAllowingRebalance()
	for printed := int64(0); q.MaxRecords == 0 || printed < q.MaxRecords; member.AllowRebalance() {
		fetches := member.PollRecords(ctx, int(q.MaxRecords-printed))
		if err := context.Cause(ctx); err != nil {
			return err
		}
		if err := fetches.Err(); err != nil {
			return err
		}
		if err := out.writeAll(ctx, fetches, q); err != nil {
			return err
		}
		printed += int64(fetches.NumRecords())
		commit, cancel := s.Step(context.WithoutCancel(ctx))
		err := member.CommitRecords(commit, fetches.Records()...)
		cancel()
		if err != nil {
			return fmt.Errorf("commit: %w", err)
		}
	}
	return nil
}
