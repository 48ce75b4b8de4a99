package records

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kerr"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/admin/replay"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/cli/connect"
	"chancery.example/chancery.git/services/cli/flags"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/tenant"
)

const copyHelp = `It reads all records first, and writes nothing if one would be refused or deleted at once. Records keep their partitions if both
topics have equally many. Otherwise they are placed by their keys, as the source's producers would place them.

Running the same command again goes on where it ended, also after a crash, so it copies only what is new. A copy between the
same topics with other options leaves out what this one has sent. For that it writes in transactions:
a consumer that is not read_committed may see the last second before a crash twice.

With --dead-letters and no TARGET, each record goes back to the partition that its headers name. All groups there read it again.

` + flags.PositionHelp

// The values of --timestamps.
const (
	timestampsKeep = "keep"
	timestampsNow  = "now"
)

// replayFlags say how existing records are written to another topic.
type replayFlags struct {
	repartition, keepPartitions bool
	timestamps                  string
}

func (r *replayFlags) add(f *pflag.FlagSet) {
	f.BoolVar(&r.repartition, "repartition", false, "place records by their keys, whatever partitions they had")
	f.BoolVar(&r.keepPartitions, "keep-partitions", false, "keep the records' partitions, even if that splits keys")
	flags.Choice(f, &r.timestamps, "timestamps", "", "`WHICH` timestamps records get, even if retention then deletes them", timestampsKeep, timestampsNow)
}

// remedy says which flag or command helps against a trouble.
func remedy(t replay.Trouble) string {
	return map[replay.Trouble]string{
		replay.NoPartition: "Add --repartition to place the records by their keys.",
		replay.Expired:     "Add --timestamps now, raise retention.ms, or accept that with --timestamps keep.",
		replay.BadTime:     "Add --timestamps now.",
		replay.NoKey:       "Give them a key, or leave them out with --filter 'record.key != null'.",
		replay.TooLarge:    "Raise max.message.bytes with 'chancery configs set'.",
		replay.NoOrigin:    "Leave them out with --from or --filter.",
	}[t]
}

type copyFlags struct {
	replayFlags
	request           replay.Request
	from, registry    string
	to                connect.Context
	toContext         string
	deadLetters       bool
	acceptsCollisions bool
}

// Copy defines 'chancery topics copy'.
func Copy(f *pflag.FlagSet) session.Command {
	var c copyFlags
	f.StringVar(&c.from, "from", "", "the `POSITION` of the first record (default start)")
	flags.Position(f, &c.request.Query.To, "to", "stop before this `POSITION` (default end)")
	f.StringVar(&c.request.Filter, "filter", "", "only records for which a CEL `EXPRESSION` is true, as in 'chancery consume'")
	f.StringVar(&c.request.Grep, "grep", "", "only records with `TEXT`, in any case, in their key, value or headers")
	f.StringVar(&c.registry, "schema-registry", "", "the `URL` of the source's schema registry")
	f.BoolVar(&c.deadLetters, "dead-letters", false, "send dead letters back to where they came from")
	f.StringVar(&c.toContext, "to-context", "", "write to the cluster of the context `NAME`")
	f.StringVar(&c.to.BootstrapServers, "to-bootstrap-server", "", "write to the cluster at `HOST:PORT,...`")
	f.StringVar(&c.to.CommandConfig, "to-command-config", "", "the client properties `FILE` for that cluster")
	f.BoolVar(&c.request.Create, "create", false, "create a missing target with the source's partitions, replicas, cleanup and retention")
	c.add(f)
	flags.AcceptCollisions(f, &c.acceptsCollisions)
	f.BoolVar(&c.request.Again, "again", false, "copy from the beginning, even what an earlier run has copied")
	f.BoolVar(&c.request.Partial, "partial", false, "go on without the records that retention has deleted since the last run")
	return session.Command{
		Use: "copy SOURCE[:PARTITIONS] [TARGET]", Short: "Copy records to another topic or cluster, after a preview", Long: copyHelp,
		Examples: []string{
			"topics copy orders orders-v2 --execute", "topics copy orders --to-context staging --create --from -1h --filter 'record.value.amount > 100'",
			"topics copy dlq.jobs --dead-letters --execute",
		},
		Unbounded: true, AsksItself: true, Complete: session.TopicNames, Previews: true,
		Unchecked: "the permissions on the copy's group and transactional id, schema validation, a promotion's fence, and a tenant's limits on storage",
		Run:       c.run,
	}
}

// otherCluster reports whether a flag names the cluster to write to.
func (c *copyFlags) otherCluster(s *session.Session) bool {
	given := s.Cmd.Flags().Changed
	return given("to-context") || given("to-bootstrap-server") || given("to-command-config")
}

func (c *copyFlags) parse(ctx context.Context, s *session.Session, args []string) (err error) {
	source, err := s.Stored(ctx, tenantname.Topic, args[0])
	if err != nil {
		return err
	}
	selections, err := session.ParseSelections([]string{source})
	if err != nil {
		return err
	}
	if err := s.Exclusive("repartition", "keep-partitions"); err != nil {
		return err
	}
	if err := s.Exclusive("dead-letters", "to-context", "to-bootstrap-server", "to-command-config", "create", "repartition"); err != nil {
		return err
	}
	r := &c.request
	q := &c.request.Query
	q.Topic = selections[0].Topic
	q.Partitions = selections[0].Partitions
	q.Patience = s.Timeout
	switch {
	case c.otherCluster(s) && c.toContext+c.to.BootstrapServers+c.to.CommandConfig == "":
		return session.Usagef("the flag that names the target cluster is empty")
	case c.deadLetters && len(args) > 1:
		return session.Usagef("with --dead-letters, the records' headers name the target")
	case c.deadLetters:
	case len(args) > 1 && args[1] != "":
		r.Topic = args[1]
	case len(args) == 1 && c.otherCluster(s):
		r.Topic, _, _ = strings.Cut(args[0], ":")
	default:
		return session.Usagef("missing TARGET: expected a topic, another cluster with --to-context, or --dead-letters")
	}
	if c.repartition {
		r.Placement = replay.Java
	} else if c.keepPartitions {
		r.Placement = replay.Keep
	}
	r.NewTimestamps = c.timestamps == timestampsNow || (c.timestamps == "" && c.deadLetters)
	r.KeepExpired = c.timestamps == timestampsKeep
	// Runs with the same name continue each other. The name lacks --to, so that a copy can be extended. It has --from as it was typed, since
	// -1h means another time on each run.
	r.Name = fmt.Sprintf("%v %q %q %q", q.Partitions, c.from, r.Filter, r.Grep)
	q.From, err = kafkaadmin.ParsePosition(c.from, time.Now())
	if err != nil || (s.Cmd.Flags().Changed("from") && strings.TrimSpace(c.from) == "") {
		return session.Usagef("--from %q: expected %s", c.from, kafkaadmin.PositionForms)
	}
	s.NoteReadings(kafkaadmin.TimeReading(c.from, time.Now()))
	q.Filter, err = browse.NewFilter(r.Filter, r.Grep)
	if err != nil {
		return session.AsUsage(err)
	}
	// The registry is always looked up, because the filters of earlier copies may need it. A failure is an error only if this copy names
	// a registry or has a filter.
	q.Registry, err = s.Registry(ctx, c.registry)
	if c.registry+r.Filter+r.Grep == "" {
		return nil
	}
	return err
}

func (c *copyFlags) run(ctx context.Context, s *session.Session, args []string) error {
	if err := c.parse(ctx, s, args); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	target := s
	if c.otherCluster(s) {
		other, err := s.OpenOther(ctx, cancel, c.to, c.toContext)
		if err != nil {
			return fmt.Errorf("the target cluster: %w", err)
		}
		target = other
		defer target.Client.Close()
	}
	topic, err := target.Stored(ctx, tenantname.Topic, c.request.Topic)
	if err != nil {
		return err
	}
	c.request.Topic = topic
	if s.Execute {
		if err := target.Confirm(ctx); err != nil {
			return err
		}
	}
	c.request.Source = s.Client
	c.request.Target = target.Client
	plan, copied, err := c.planAndCopy(ctx, s, target)
	if errors.Is(err, replay.ErrMoved) { // The bookmark has moved since the plan, as when a crashed run's last commit has just landed.
		plan, copied, err = c.planAndCopy(ctx, s, target)
	}
	if unreachable := target.Unreachable(); err != nil && unreachable != nil && target != s {
		return fmt.Errorf("the target cluster: %w", unreachable)
	}
	if plan == nil && errors.Is(err, kerr.UnknownTopicOrPartition) && !c.deadLetters {
		return fmt.Errorf("%w; --create makes a missing target", err)
	} else if plan == nil {
		return err
	}
	if plan.Inverted {
		s.Say(invertedWarning)
	}
	var refusal error
	if !s.Execute {
		refusal = s.FailDryRunOrWarn(plan.Refusal(ctx))
	}
	return errors.Join(c.report(s, plan, copied, err), refusal)
}

// planAndCopy returns no plan if it could not make one.
func (c *copyFlags) planAndCopy(ctx context.Context, s, target *session.Session) (_ *replay.Plan, copied int64, err error) {
	bar := s.Progress()
	plan, err := replay.NewPlan(ctx, c.request, func(p browse.Progress) {
		bar.Update(time.Now(), p.Rest.Offsets(), fmt.Sprintf("checking: %s read, %d matched", phrase.SizeCell(p.Bytes), p.Matched))
	})
	bar.Clear()
	if err != nil {
		return nil, 0, err
	}
	if err := s.HandleObjectionsInPreview(c.checkSchemas(ctx, s, target, plan)); err != nil {
		return nil, 0, err
	}
	if !s.Execute || len(plan.Problems) > 0 || plan.HasGap() {
		return plan, 0, nil
	}
	bar = s.Progress()
	total := plannedRecords(plan)
	defer bar.Clear()
	copied, err = plan.Run(ctx, func(copied int64) {
		bar.Update(time.Now(), total-copied, fmt.Sprintf("%d of %s copied", copied, phrase.Count(total, "record")))
	})
	return plan, copied, err
}

func (c *copyFlags) checkSchemas(ctx context.Context, s, target *session.Session, plan *replay.Plan) kafkaadmin.Objection {
	from := browse.Place{Registry: c.request.Query.Registry, Topic: c.request.Query.Topic}
	to := browse.Place{Registry: from.Registry, Topic: c.request.Topic}
	if c.acceptsCollisions || c.deadLetters || (target == s && from.SharesRegistry(to.Topic)) {
		return kafkaadmin.Objection{}
	}
	if target != s {
		var err error
		to.Registry, err = target.Registry(ctx, "")
		if err != nil {
			return kafkaadmin.Objection{Warning: fmt.Errorf("schema ids were not compared with the target's registry: %w", err)}
		}
	}
	o := replay.CheckSchemaIDs(ctx, &plan.SchemaIDs, from, to)
	if o.Refusal != nil {
		o.Refusal = fmt.Errorf("%w, and accept the risk with --%s", o.Refusal, tenant.AcceptCollisionsKey)
	}
	return o
}

func plannedRecords(plan *replay.Plan) int64 {
	return lists.Sum(plan.Targets, func(t *replay.Target) int64 { return t.Records })
}

func (c *copyFlags) report(s *session.Session, plan *replay.Plan, copied int64, failure error) error {
	isRefusedForGap := plan.HasGap() && failure == nil // A gap that has opened during the run is its failure.
	result := struct {
		Executed bool  `json:"executed"`
		Copied   int64 `json:"copied"`
		*replay.Plan
	}{s.Execute && len(plan.Problems) == 0 && !isRefusedForGap, copied, plan}
	placement := "as they are"
	if plan.Placement != replay.Keep {
		placement = "by key, like " + string(plan.Placement)
	}
	if err := s.Print(result, output.TableOf(plan.Targets, "TARGET PARTITIONS RECORDS SIZE PLACED", func(t *replay.Target) output.Row {
		return output.Row{tenantname.Name(t.Topic), t.Partitions, t.Records, phrase.SizeCell(t.Bytes), placement}
	})); err != nil {
		return err
	}
	warnAboutCopy(s, plan)
	total := plannedRecords(plan)
	switch {
	case len(plan.Problems) > 0:
		return errors.Join(append(output.Map(plan.Problems, func(p *replay.Problem) error {
			return fmt.Errorf("%s, first %s, %s. %s", phrase.Count(p.Records, "record"), p.First, p.Text, remedy(p.Trouble))
		}), errors.New("nothing was copied"))...)
	case isRefusedForGap:
		return fmt.Errorf("nothing was copied, because retention has deleted %s since the last run that it had not copied\n"+
			"Add --partial to go on without them", phrase.Count(plan.Deleted, "offset"))
	case failure != nil:
		s.Say("Stopped with %d of %s copied. Running the command again goes on from there.", copied, phrase.Count(total, "record"))
		return failure
	case total == 0 && (plan.Resumed || plan.CopiedBefore > 0):
		s.Note("Nothing is new since the last run; --again copies from the beginning.")
	case total == 0:
		s.Note("Nothing to copy among %s.", phrase.Count(plan.Scanned, "record"))
	case s.Execute:
		s.Note("Copied %s.", phrase.Count(copied, "record"))
	default:
		s.PreviewNote(false)
	}
	return nil
}

func warnAboutCopy(s *session.Session, plan *replay.Plan) {
	if plan.Resumed && len(plan.Targets) > 0 {
		s.Note("This continues an earlier run, whose progress is in the group %s.", plan.ID)
	}
	if plan.CopiedBefore > 0 {
		s.Note("This leaves out %s that an earlier copy with other options has sent.", phrase.Count(plan.CopiedBefore, "record"))
	}
	if plan.Creates {
		warnAboutReplicas(s, *plan.SourceReplication, *plan.TargetReplication)
	}
	if plan.UnknownHash {
		s.Say("warning: the source's keys were placed by an unknown rule, so its producers may put them elsewhere in the target")
	}
	if plan.Deleted > 0 && !plan.HasGap() {
		s.Say("warning: the copy lacks %s that retention has deleted", phrase.Count(plan.Deleted, "offset"))
	}
	if plan.Unstable > 0 {
		s.Say("warning: an open transaction holds back %s; run the command again when it has ended", phrase.Count(plan.Unstable, "offset"))
	}
	if plan.Unfiltered > 0 {
		s.Say("warning: the filter could not be applied to %d of %s: %v", plan.Unfiltered, phrase.Count(plan.Scanned, "record"), plan.FilterError)
	}
	for _, t := range plan.Targets {
		if t.Unchecked {
			s.Say("warning: without permission to describe the configs of %q, its retention and limits are not checked", tenantname.Name(t.Topic))
		}
	}
}

func warnAboutReplicas(s *session.Session, source, target replay.Replication) {
	switch {
	case target.Replicas == 0:
		s.Say("warning: the source has %s, and how many the new topic gets is unknown", phrase.Count(source.Replicas, "replica"))
	case target.Replicas < source.Replicas:
		const text = "warning: the new topic gets %s instead of the source's %d, because its cluster allows no more"
		s.Say(text, phrase.Count(target.Replicas, "replica"), source.Replicas)
	}
	if source.MinISR > max(1, target.MinISR) {
		s.Say("warning: the new topic does not get the source's min.insync.replicas=%d", source.MinISR)
	}
}
