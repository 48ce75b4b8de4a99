package mirrors

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kerr"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/records"
	"chancery.example/chancery.git/services/cli/schemas"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// recovery is the command 'mirrors recover'. It runs on the new primary, and brings back what a reversal has saved.
type recovery struct {
	scope  mirrorScope
	sender records.SavedSender
	file   *os.File
}

// savedTopic is one topic's part of the file, and a row of the command's output.
type savedTopic struct {
	Topic   string `json:"topic"`
	Records int64  `json:"records"`
	Action  string `json:"action"`
	Done    bool   `json:"done"`

	dropped *droppedTopic
	// spans has the first byte and the length of each run of its records.
	spans [][2]int64
}

// The values of savedTopic.Action.
const (
	importAction = "import schemas"
	appendAction = "append"
	createAction = "create and append"
	skipAction   = "skip, since the tenant has deleted it"
)

func mirrorsRecover(f *pflag.FlagSet) session.Command {
	var r recovery
	r.scope.tenantFlag(f)
	r.sender.Flags(f)
	return session.Command{
		Use: "recover FILE [TOPIC...]", Short: "Bring back the schemas and records that a reversal has saved, after a preview",
		Long: "Run it on the new primary, and only once for each topic: the records are appended again each time. In a compacted topic they\n" +
			"replace their keys' newer values. A topic that the failover has lost is created first, and one that its tenant has deleted since\n" +
			"is skipped. A tenant's schemas come back before its records, also if you name topics. " + session.PatternHelp,
		Examples:  []string{"mirrors recover surplus.jsonl --tenant acme --execute", "mirrors recover surplus.jsonl orders"},
		Unbounded: true, Risky: true, Previews: true, Unchecked: kafkaadmin.UncheckedInWrites,
		Run: func(ctx context.Context, s *session.Session, args []string) (err error) {
			r.scope.topics = args[1:]
			if err := r.scope.resolve(ctx, s); err != nil {
				return err
			}
			r.file, err = os.Open(args[0])
			if err != nil {
				return fmt.Errorf("%w; a reversal writes its file only if it drops records", err)
			}
			defer r.file.Close()
			return r.run(ctx, s)
		},
	}
}

func (r *recovery) run(ctx context.Context, s *session.Session) error {
	all, err := readSaved(r.file)
	if err != nil {
		return fmt.Errorf("%s: %w", r.file.Name(), err)
	}
	all = lists.Filter(all, func(t *savedTopic) bool { return r.scope.owns(t.Topic) })
	named := session.Matching(s.ShownTenants, all, r.scope.topics, func(t *savedTopic) string { return t.Topic })
	if len(named) == 0 && len(r.scope.topics) > 0 {
		return fmt.Errorf("%s has no records of these topics", r.file.Name())
	}
	isWanted := lists.Index(named, func(t *savedTopic) (tenant.Prefix, bool) { return tenant.PrefixOf(t.Topic), true })
	registries := lists.Filter(all, func(t *savedTopic) bool { return holdsSchemas(t.Topic) && isWanted[tenant.PrefixOf(t.Topic)] })
	chosen := slices.Concat(registries, lists.Filter(named, func(t *savedTopic) bool { return !holdsSchemas(t.Topic) }))
	var failures []error
	lacksSchemas := map[tenant.Prefix]bool{}
	for _, t := range chosen {
		p := tenant.PrefixOf(t.Topic)
		if lacksSchemas[p] { // Its records may refer to them.
			t.Action = appendAction
		} else if err := r.recover(ctx, s, t); err != nil {
			failures = append(failures, fmt.Errorf("topic %q: %w", t.Topic, err))
			lacksSchemas[p] = holdsSchemas(t.Topic)
		}
	}
	if len(chosen) > 0 {
		defer s.PreviewNote(s.Execute)
	}
	return session.List(s, "saved records", chosen, errors.Join(failures...), "TOPIC RECORDS ACTION DONE", func(t *savedTopic) output.Row {
		return output.Row{tenantname.Name(t.Topic), t.Records, t.Action, t.Done}
	})
}

// recover decides on one topic's action, and with --execute carries it out.
func (r *recovery) recover(ctx context.Context, s *session.Session, t *savedTopic) (err error) {
	lines := io.MultiReader(lists.Map(t.spans, func(span [2]int64) io.Reader { return io.NewSectionReader(r.file, span[0], span[1]) })...)
	switch {
	case holdsSchemas(t.Topic):
		t.Action = importAction
		err = schemas.ImportSaved(ctx, s, lines)
	case t.dropped != nil && t.dropped.DeletedAtSource:
		t.Action = skipAction
		return nil
	default:
		err = t.prepare(ctx, s)
		if err == nil && s.Execute {
			err = r.sender.Send(ctx, s, t.Topic, lines)
		}
	}
	t.Done = s.Execute && err == nil
	return err
}

// prepare creates the topic if the reversal has deleted it, and this cluster has none of its name.
func (t *savedTopic) prepare(ctx context.Context, s *session.Session) error {
	ctx, cancel := s.Step(ctx)
	defer cancel()
	t.Action = appendAction
	_, err := s.Admin.Topics(ctx, t.Topic)
	if t.dropped == nil || !errors.Is(err, kerr.UnknownTopicOrPartition) {
		return err
	}
	t.Action = createAction
	_, err = s.Admin.CreateTopics(ctx, kafkaadmin.TopicSpec{Partitions: t.dropped.Partitions, Configs: t.dropped.Configs, ValidateOnly: !s.Execute}, t.Topic)
	return err
}

// readSaved finds each topic's lines in a file, in the order of their first ones. The file may be far larger than the memory.
func readSaved(file io.Reader) (all []*savedTopic, _ error) {
	byName := map[string]*savedTopic{}
	in := bufio.NewReader(file)
	var position int64
	for number := 1; ; number++ {
		text, err := in.ReadBytes('\n')
		if err != nil && !errors.Is(err, io.EOF) {
			return nil, err
		}
		if len(text) == 0 {
			return all, nil
		}
		start := position
		position += int64(len(text))
		if len(bytes.TrimSpace(text)) == 0 {
			continue
		}
		var line savedLine
		if json.Unmarshal(text, &line) != nil || line.Topic == "" {
			return nil, fmt.Errorf("line %d is not as 'chancery mirrors reverse' saves them", number)
		}
		if byName[line.Topic] == nil {
			byName[line.Topic] = &savedTopic{Topic: line.Topic}
			all = append(all, byName[line.Topic])
		}
		byName[line.Topic].add(line, start, position)
	}
}

func (t *savedTopic) add(line savedLine, start, end int64) {
	if line.Dropped != nil {
		t.dropped = line.Dropped
		return
	}
	t.Records++
	if last := len(t.spans) - 1; last >= 0 && t.spans[last][0]+t.spans[last][1] == start {
		t.spans[last][1] += end - start
	} else {
		t.spans = append(t.spans, [2]int64{start, end - start})
	}
}
