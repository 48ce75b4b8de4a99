package nodes

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/admin/manifest"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/cli/flags"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/balance"
)

const moveHeader = "PARTITION FROM TO TO-COPY"

func moveRow(m kafkaadmin.Move) output.Row {
	return output.Row{m.Shown(), m.From, m.To, phrase.SizeCell(output.OrUnknown(m.BytesLeft))}
}

func reasonedMoveRow(m kafkaadmin.Move) output.Row { return append(moveRow(m), m.Reason) }

// assignmentFile is the format of kafka-reassign-partitions.sh.
type assignmentFile struct {
	Version    int          `json:"version"`
	Partitions []assignment `json:"partitions"`
}

type assignment struct {
	kafkaadmin.TopicPartition
	Replicas []int32  `json:"replicas"`
	LogDirs  []string `json:"log_dirs,omitempty"`
}

func nodesReassign(f *pflag.FlagSet) session.Command {
	file := f.String("file", "", "read the assignments from a `FILE` of --save or kafka-reassign-partitions.sh")
	return moveCommand(f, session.Command{
		Use: "reassign [TOPIC[:PARTITIONS]=NODES...]", Short: "Put partitions on the given nodes, after a preview",
		Long: "The first node is the preferred leader. A longer or shorter list changes the replication factor.\n" +
			"The balancer leaves the partitions there until 'chancery balancer release', unless a node dies or leaves, or a disk fills.",
		Examples:     []string{"nodes reassign orders:0=1,2,3 orders:1=2,3,4", "nodes reassign --file plan.json --throttle 50MiB --execute"},
		Complete:     session.TopicNames,
		RequiredRole: kafkaadmin.Operator, Unchecked: manifest.UncheckedInMoves,
	}, func(ctx context.Context, s *session.Session, args []string) (movePlan, error) {
		if (*file == "") == (len(args) == 0) {
			return movePlan{}, session.Usagef("expected either assignments, such as orders:0=1,2,3, or --file")
		}
		var plan assignmentFile
		if *file != "" {
			data, err := s.ReadFile(ctx, *file, session.MaxFileBytes)
			if err == nil {
				err = session.ParseJSON(*file, data, &plan)
			}
			if err != nil {
				return movePlan{}, err
			}
		}
		var wanted []kafkaadmin.Move
		for _, a := range plan.Partitions {
			if slices.ContainsFunc(a.LogDirs, func(dir string) bool { return dir != "any" }) {
				return movePlan{}, fmt.Errorf(`%s: partition %s: log_dirs must be "any"; 'chancery nodes relocate' moves replicas between directories`, *file, a.Name())
			}
			wanted = append(wanted, kafkaadmin.Move{TopicPartition: a.TopicPartition, To: a.Replicas})
		}
		for _, arg := range args {
			left, right, _ := strings.Cut(arg, "=")
			selection, selectionErr := kafkaadmin.ParseSelection(left)
			nodes, err := kafkaadmin.ParseIDs(right)
			if selectionErr != nil || err != nil {
				return movePlan{}, session.Usagef("%q is not an assignment, such as orders:0=1,2,3", arg)
			}
			partitions, err := s.Admin.Partitions(ctx, selection)
			if err != nil {
				return movePlan{}, err
			}
			for _, p := range partitions {
				wanted = append(wanted, kafkaadmin.Move{TopicPartition: p.TopicPartition, To: nodes})
			}
		}
		moves, err := s.Admin.PlanMoves(ctx, wanted)
		return movePlan{moves: moves}, err
	})
}

// movePlan is what a command is going to move.
type movePlan struct {
	moves     []kafkaadmin.Move
	obstacles []balance.Obstacle
	// change is set if the balancer does the moving. Otherwise the command starts all moves at once.
	change *balance.Change
}

// hasEffect reports whether there is anything to execute. A request to balance does nothing without moves. Any other change for the balancer
// does: the drain of an empty node still marks it as leaving.
func (p *movePlan) hasEffect() bool {
	return len(p.moves) > 0 || (p.change != nil && p.change.Balance == nil)
}

func (p *movePlan) table() output.Table {
	if !slices.ContainsFunc(p.moves, func(m kafkaadmin.Move) bool { return m.Reason != "" }) {
		return output.TableOf(p.moves, moveHeader, moveRow)
	}
	return output.TableOf(p.moves, moveHeader+" REASON", reasonedMoveRow)
}

type moveFlags struct {
	throttle int64
	save     string
}

func throttleFlag(f *pflag.FlagSet, rate *int64) {
	f.Func("throttle", "limit each node's copying to `BYTES` a second, such as 50MiB", func(text string) (err error) {
		*rate, err = kafkaadmin.ParseRate(text)
		return err
	})
}

func moveCommand(f *pflag.FlagSet, spec session.Command, makePlan func(context.Context, *session.Session, []string) (movePlan, error)) session.Command {
	var m moveFlags
	spec.Unbounded = true
	spec.Destructive = true
	spec.Previews = true
	throttleFlag(f, &m.throttle)
	f.StringVar(&m.save, "save", "", "first write the old assignments to `FILE`, for 'chancery nodes reassign --file'")
	noWait := flags.NoWait(f)
	spec.Run = func(ctx context.Context, s *session.Session, args []string) error {
		step, cancel := s.Step(ctx)
		defer cancel()
		plan, err := makePlan(step, s, args)
		if err == nil && plan.hasEffect() {
			err = m.start(ctx, s, &plan)
		}
		if err != nil {
			return err
		}
		if err := s.Print(output.Changes[kafkaadmin.Move]{Executed: s.Execute, Changes: plan.moves}, plan.table()); err != nil {
			return err
		}
		for _, o := range plan.obstacles {
			s.Say("warning: %s", obstacleText(o))
		}
		if len(plan.moves) == 0 {
			s.Note("Nothing needs to move.")
		} else {
			s.Note("%s.", summarize(plan.moves))
		}
		throttled := m.throttle > 0 && len(plan.moves) > 0
		switch {
		case !plan.hasEffect():
		case !s.Execute:
			s.PreviewNote(false)
		case *noWait:
			s.Note("%s", adviceOn(s, &plan, throttled))
		default:
			return awaitPlan(ctx, s, &plan, throttled)
		}
		return nil
	}
	return spec
}

func (m *moveFlags) start(ctx context.Context, s *session.Session, plan *movePlan) error {
	moves := plan.moves
	if m.save != "" && len(moves) > 0 && !s.DryRun {
		old := output.Map(moves, func(m kafkaadmin.Move) assignment {
			return assignment{TopicPartition: m.TopicPartition, Replicas: m.From}
		})
		if err := session.SaveJSON(m.save, assignmentFile{1, old}); err != nil {
			return fmt.Errorf("nothing was changed: %w", err)
		}
	}
	if !s.Execute {
		return nil
	}
	ctx, cancel := s.Step(ctx)
	defer cancel()
	if plan.change != nil {
		return m.ask(ctx, s, plan)
	}
	var err error
	if m.throttle > 0 {
		err = s.Admin.Throttle(ctx, moves, m.throttle)
	}
	if err == nil {
		err = s.Admin.Reassign(ctx, moves)
	}
	if err != nil {
		return session.WithAdvice(err, "Some moves may have started. "+followAdvice(s, m.throttle > 0))
	}
	return nil
}

// ask hands a plan to the balancer. For a throttle, only the nodes' rates are set: the balancer's moves obey those without their replicas
// being listed as throttled.
func (m *moveFlags) ask(ctx context.Context, s *session.Session, plan *movePlan) (err error) {
	throttled := m.throttle > 0 && len(plan.moves) > 0
	if throttled {
		err = s.Admin.Throttle(ctx, nil, m.throttle)
	}
	if err == nil {
		_, err = s.Admin.ChangeBalancer(ctx, *plan.change)
	}
	if err != nil && throttled {
		return session.WithAdvice(err, "To remove the throttle: "+s.Suggest("chancery nodes reassignments --clear-throttle"))
	}
	return err
}

func followAdvice(s *session.Session, throttled bool) string {
	advice := "To follow them: " + s.Suggest("chancery nodes reassignments --wait")
	if throttled {
		advice += " --clear-throttle"
	}
	return advice
}

func bytesLeft(moves []kafkaadmin.Move) int64 {
	return lists.Sum(moves, func(m kafkaadmin.Move) int64 { return max(0, output.OrUnknown(m.BytesLeft)) })
}

func summarize(moves []kafkaadmin.Move) string {
	amount := phrase.SizeCell(bytesLeft(moves))
	if slices.ContainsFunc(moves, func(m kafkaadmin.Move) bool { return m.BytesLeft == nil }) {
		amount = "at least " + amount
	}
	return fmt.Sprintf("%s to move, %s to copy", phrase.Count(len(moves), "partition"), amount)
}

// follow calls poll until the moves are over, and then says how long they took. If the wait ends early, it gives the advice.
func follow(ctx context.Context, s *session.Session, moves int, advice string, poll func(context.Context, *output.Progress) (over bool, _ error)) error {
	began := time.Now()
	err := s.Poll(ctx, "Other moves go on. "+advice, "the moves go on. "+advice, poll)
	if err == nil && moves > 0 {
		s.Note("Moved %s in %s.", phrase.Count(moves, "partition"), output.Age(time.Since(began).Seconds()))
	}
	return err
}

// AwaitMoves waits until the partitions are on their new nodes.
func AwaitMoves(ctx context.Context, s *session.Session, moves []kafkaadmin.Move, clearThrottle bool) error {
	err := follow(ctx, s, len(moves), followAdvice(s, clearThrottle), func(ctx context.Context, bar *output.Progress) (bool, error) {
		running, err := s.Admin.MovesLeft(ctx, moves)
		if len(running) > 0 {
			bar.Update(time.Now(), bytesLeft(running), summarize(running))
		}
		return err == nil && len(running) == 0, err
	})
	if err != nil || !clearThrottle {
		return err
	}
	return removeThrottles(ctx, s)
}

func removeThrottles(ctx context.Context, s *session.Session) error {
	ctx, cancel := s.Step(ctx)
	defer cancel()
	others, err := s.Admin.Reassignments(ctx)
	// A move with a reason is the balancer's, and paces itself. Only the other moves need the throttle to stay.
	if err != nil || slices.ContainsFunc(others, func(m kafkaadmin.Move) bool { return m.Reason == "" }) {
		s.Say("The throttle stays for other moves. %s", followAdvice(s, true))
		return err
	}
	return s.Admin.ClearThrottle(ctx)
}

func nodesReassignments(f *pflag.FlagSet) session.Command {
	var throttle int64
	wait := f.Bool("wait", false, "wait until they are done")
	revert := f.Bool("cancel", false, "return the partitions to their old nodes")
	throttleFlag(f, &throttle)
	clearThrottle := f.Bool("clear-throttle", false, "then remove the replication throttles of all topics and live nodes")
	return session.Command{
		Use: "reassignments [PATTERN...]", Short: "Show, follow, throttle or cancel the running moves", Long: "Patterns select topics; * and ? are wildcards. The balancer plans a cancelled move of its own again, unless it is paused.",
		Examples:  []string{"nodes reassignments --wait --clear-throttle", "nodes reassignments --throttle 200MiB", "nodes reassignments orders --cancel"},
		Unbounded: true, Risky: true, Complete: session.TopicNames, Exclusive: []string{"cancel", "wait", "throttle"},
		Unchecked: kafkaadmin.UncheckedOnCluster,
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			step, cancel := s.Step(ctx)
			defer cancel()
			moves, err := s.Admin.Reassignments(step)
			moves = session.Matching(s.ShownTenants, moves, args, func(m kafkaadmin.Move) string { return m.Topic })
			session.SortByShownName(s, moves, func(m kafkaadmin.Move) string { return m.Topic })
			err = session.List(s, "reassignments", moves, err, moveHeader+" | REASON", reasonedMoveRow)
			switch {
			case s.DryRun:
				return err
			case err != nil || len(moves) == 0:
			case *revert:
				err = s.Admin.Reassign(step, output.Map(moves, func(m kafkaadmin.Move) kafkaadmin.Move { m.To = nil; return m }))
				if err == nil {
					s.Note("Canceled %s.", phrase.Count(len(moves), "move"))
				}
			case throttle > 0:
				err = s.Admin.Throttle(step, nil, throttle)
			}
			switch {
			case err != nil:
			case *wait:
				err = AwaitMoves(ctx, s, moves, *clearThrottle)
			case *clearThrottle:
				err = s.Admin.ClearThrottle(step)
			}
			return err
		},
	}
}
