package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/balance"
)

const moveHeader = "PARTITION FROM TO TO-COPY"

func moveRow(m kafkaadmin.Move) row {
	return row{m.Shown(), m.From, m.To, size(orUnknown(m.BytesLeft))}
}

func reasonedMoveRow(m kafkaadmin.Move) row { return append(moveRow(m), m.Reason) }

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

func nodesReassign(f *pflag.FlagSet) command {
	file := f.String("file", "", "read the assignments from a `FILE` of --save or kafka-reassign-partitions.sh")
	return moveCommand(f, command{
		use: "reassign [TOPIC[:PARTITIONS]=NODES...]", short: "Put partitions on the given nodes, after a preview",
		long: "The first node is the preferred leader. A longer or shorter list changes the replication factor.\n" +
			"The balancer leaves the partitions there until 'chancery balancer release', unless a node dies or leaves, or a disk fills.",
		examples: []string{"nodes reassign orders:0=1,2,3 orders:1=2,3,4", "nodes reassign --file plan.json --throttle 50MiB --execute"},
		complete: topicNames,
	}, func(ctx context.Context, s *session, args []string) (movePlan, error) {
		if (*file == "") == (len(args) == 0) {
			return movePlan{}, usagef("expected either assignments, such as orders:0=1,2,3, or --file")
		}
		var plan assignmentFile
		if *file != "" {
			data, err := s.readFile(ctx, *file, maxFileBytes)
			if err == nil {
				err = parseJSON(*file, data, &plan)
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
				return movePlan{}, usagef("%q is not an assignment, such as orders:0=1,2,3", arg)
			}
			partitions, err := s.admin.Partitions(ctx, selection)
			if err != nil {
				return movePlan{}, err
			}
			for _, p := range partitions {
				wanted = append(wanted, kafkaadmin.Move{TopicPartition: p.TopicPartition, To: nodes})
			}
		}
		moves, err := s.admin.PlanMoves(ctx, wanted)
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

// hasEffect reports whether there is anything to execute. An empty node is still marked as leaving.
func (p *movePlan) hasEffect() bool {
	return len(p.moves) > 0 || p.change != nil && p.change.Balance == nil
}

func (p *movePlan) table() table {
	if !slices.ContainsFunc(p.moves, func(m kafkaadmin.Move) bool { return m.Reason != "" }) {
		return tableOf(p.moves, moveHeader, moveRow)
	}
	return tableOf(p.moves, moveHeader+" REASON", reasonedMoveRow)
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

func moveCommand(f *pflag.FlagSet, spec command, makePlan func(context.Context, *session, []string) (movePlan, error)) command {
	var m moveFlags
	spec.unbounded = true
	spec.destructive = true
	spec.previews = true
	throttleFlag(f, &m.throttle)
	f.StringVar(&m.save, "save", "", "first write the old assignments to `FILE`, for 'chancery nodes reassign --file'")
	noWait := noWaitFlag(f)
	spec.run = func(ctx context.Context, s *session, args []string) error {
		step, cancel := s.step(ctx)
		defer cancel()
		plan, err := makePlan(step, s, args)
		if err == nil && plan.hasEffect() {
			err = m.start(ctx, s, &plan)
		}
		if err != nil {
			return err
		}
		if err := s.print(change[kafkaadmin.Move]{s.execute, plan.moves}, plan.table()); err != nil {
			return err
		}
		for _, o := range plan.obstacles {
			s.say("warning: %s", obstacleText(o))
		}
		if len(plan.moves) == 0 {
			s.note("Nothing needs to move.")
		} else {
			s.note("%s.", summarize(plan.moves))
		}
		throttled := m.throttle > 0 && len(plan.moves) > 0
		switch {
		case !plan.hasEffect():
		case !s.execute:
			s.previewNote(false)
		case *noWait:
			s.note("%s", s.adviceOn(&plan, throttled))
		default:
			return s.awaitPlan(ctx, &plan, throttled)
		}
		return nil
	}
	return spec
}

func (m *moveFlags) start(ctx context.Context, s *session, plan *movePlan) error {
	moves := plan.moves
	if m.save != "" && len(moves) > 0 && !s.dryRun {
		old := mapped(moves, func(m kafkaadmin.Move) assignment {
			return assignment{TopicPartition: m.TopicPartition, Replicas: m.From}
		})
		if err := saveJSON(m.save, assignmentFile{1, old}); err != nil {
			return fmt.Errorf("nothing was changed: %w", err)
		}
	}
	if !s.execute {
		return nil
	}
	ctx, cancel := s.step(ctx)
	defer cancel()
	if plan.change != nil {
		return m.ask(ctx, s, plan)
	}
	var err error
	if m.throttle > 0 {
		err = s.admin.Throttle(ctx, moves, m.throttle)
	}
	if err == nil {
		err = s.admin.Reassign(ctx, moves)
	}
	if err != nil {
		return explained{err, "Some moves may have started. " + s.followAdvice(m.throttle > 0)}
	}
	return nil
}

// ask hands a plan to the balancer, whose moves obey the nodes' rates without being listed as throttled.
func (m *moveFlags) ask(ctx context.Context, s *session, plan *movePlan) (err error) {
	throttled := m.throttle > 0 && len(plan.moves) > 0
	if throttled {
		err = s.admin.Throttle(ctx, nil, m.throttle)
	}
	if err == nil {
		_, err = s.admin.ChangeBalancer(ctx, *plan.change)
	}
	if err != nil && throttled {
		return explained{err, "To remove the throttle: " + s.suggest("chancery nodes reassignments --clear-throttle")}
	}
	return err
}

func (s *session) followAdvice(throttled bool) string {
	advice := "To follow them: " + s.suggest("chancery nodes reassignments --wait")
	if throttled {
		advice += " --clear-throttle"
	}
	return advice
}

func bytesLeft(moves []kafkaadmin.Move) int64 {
	return lists.Sum(moves, func(m kafkaadmin.Move) int64 { return max(0, orUnknown(m.BytesLeft)) })
}

func summarize(moves []kafkaadmin.Move) string {
	amount := size(bytesLeft(moves))
	if slices.ContainsFunc(moves, func(m kafkaadmin.Move) bool { return m.BytesLeft == nil }) {
		amount = "at least " + amount
	}
	return fmt.Sprintf("%s to move, %s to copy", count(len(moves), "partition"), amount)
}

// follow polls until moves are over, and reports them if that comes with no error.
func (s *session) follow(ctx context.Context, moves int, advice string, poll func(context.Context, *progress) (over bool, _ error)) error {
	began := time.Now()
	err := s.poll(ctx, "Other moves go on. "+advice, "the moves go on. "+advice, poll)
	if err == nil && moves > 0 {
		s.note("Moved %s in %s.", count(moves, "partition"), age(time.Since(began).Seconds()))
	}
	return err
}

// awaitMoves waits until the partitions are on their new nodes.
func (s *session) awaitMoves(ctx context.Context, moves []kafkaadmin.Move, clearThrottle bool) error {
	err := s.follow(ctx, len(moves), s.followAdvice(clearThrottle), func(ctx context.Context, bar *progress) (bool, error) {
		running, err := s.admin.MovesLeft(ctx, moves)
		if len(running) > 0 {
			bar.update(time.Now(), bytesLeft(running), summarize(running))
		}
		return err == nil && len(running) == 0, err
	})
	if err != nil || !clearThrottle {
		return err
	}
	return s.clearThrottle(ctx)
}

func (s *session) clearThrottle(ctx context.Context) error {
	ctx, cancel := s.step(ctx)
	defer cancel()
	others, err := s.admin.Reassignments(ctx)
	// The balancer's moves pace themselves.
	if err != nil || slices.ContainsFunc(others, func(m kafkaadmin.Move) bool { return m.Reason == "" }) {
		s.say("The throttle stays for other moves. %s", s.followAdvice(true))
		return err
	}
	return s.admin.ClearThrottle(ctx)
}

func nodesReassignments(f *pflag.FlagSet) command {
	var throttle int64
	wait := f.Bool("wait", false, "wait until they are done")
	revert := f.Bool("cancel", false, "return the partitions to their old nodes")
	throttleFlag(f, &throttle)
	clearThrottle := f.Bool("clear-throttle", false, "then remove the replication throttles of all topics and live nodes")
	return command{
		use: "reassignments [PATTERN...]", short: "Show, follow, throttle or cancel the running moves", long: "Patterns select topics; * and ? are wildcards. The balancer plans a cancelled move of its own again, unless it is paused.",
		examples:  []string{"nodes reassignments --wait --clear-throttle", "nodes reassignments --throttle 200MiB", "nodes reassignments orders --cancel"},
		unbounded: true, risky: true, complete: topicNames, exclusive: []string{"cancel", "wait", "throttle"},
		run: func(ctx context.Context, s *session, args []string) error {
			step, cancel := s.step(ctx)
			defer cancel()
			moves, err := s.admin.Reassignments(step)
			moves = matching(s.shownTenants, moves, args, func(m kafkaadmin.Move) string { return m.Topic })
			sortByShownName(s, moves, func(m kafkaadmin.Move) string { return m.Topic })
			err = list(s, "reassignments", moves, err, moveHeader+" | REASON", reasonedMoveRow)
			switch {
			case s.dryRun:
				return err
			case err != nil || len(moves) == 0:
			case *revert:
				err = s.admin.Reassign(step, mapped(moves, func(m kafkaadmin.Move) kafkaadmin.Move { m.To = nil; return m }))
				if err == nil {
					s.note("Canceled %s.", count(len(moves), "move"))
				}
			case throttle > 0:
				err = s.admin.Throttle(step, nil, throttle)
			}
			switch {
			case err != nil:
			case *wait:
				err = s.awaitMoves(ctx, moves, *clearThrottle)
			case *clearThrottle:
				err = s.admin.ClearThrottle(step)
			}
			return err
		},
	}
}
