package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
)

func topicsVerify(*pflag.FlagSet) command {
	return command{
		use: "verify [TOPIC[:PARTITIONS]...]", short: "Compare the replicas of topics; the exit code is 3 if they differ",
		long: "It compares what each replica would give a read_committed consumer: all records, or the last value of each key of a\n" +
			"compacted topic. The nodes read their logs whole, and the command needs about 100 bytes for each key of each replica\n" +
			"of one compacted partition. Without a topic it verifies all, internal ones too. " + patternHelp,
		examples: []string{"topics verify prices", "topics verify"}, complete: topicNames, unbounded: true,
		run: func(ctx context.Context, s *session, args []string) error {
			step, cancel := s.step(ctx)
			defer cancel()
			selections, err := s.selections(step, args...)
			if err != nil {
				return err
			}
			partitions, err := s.admin.Partitions(step, selections...)
			if err != nil {
				return err
			}
			shared, err := s.admin.SharedTopics(step)
			if err != nil {
				return err
			}
			own := lists.Filter(partitions, func(p kafkaadmin.Partition) bool { return !slices.Contains(shared, p.Topic) })
			if len(own) < len(partitions) && len(args) > 0 {
				return errors.New("only its owner can verify a shared topic: see 'chancery tenants shares'")
			}
			checks, err := s.verifyReplicas(ctx, own)
			const header = "PARTITION NODE LEADER RECORDS FINGERPRINT RESULT"
			return list(s, "replicas", checks, err, header, func(c kafkaadmin.ReplicaCheck) row {
				return row{c.Shown(), c.Node, c.Leader, c.Records, c.Fingerprint, cmp.Or(c.Difference, c.Error, "ok")}
			})
		},
	}
}

func (s *session) verifyReplicas(ctx context.Context, partitions []kafkaadmin.Partition) (all []kafkaadmin.ReplicaCheck, err error) {
	bar := s.progress()
	defer bar.clear()
	for _, p := range partitions {
		var checks []kafkaadmin.ReplicaCheck
		checks, err = s.admin.VerifyReplicas(ctx, p, func(left int64) {
			bar.update(time.Now(), left, fmt.Sprintf("%s: %s left", p.Name(), count(left, "offset")))
		})
		all = append(all, checks...)
		if err != nil {
			break
		}
	}
	different := len(lists.Filter(all, func(c kafkaadmin.ReplicaCheck) bool { return c.Difference != "" }))
	unread := len(lists.Filter(all, func(c kafkaadmin.ReplicaCheck) bool { return c.Difference == "" && c.Error != "" }))
	if unread > 0 {
		err = errors.Join(err, fmt.Errorf("%s could not be compared", count(unread, "replica")))
	}
	if different > 0 {
		err = errors.Join(err, fmt.Errorf("%w differences in %s; the leader may be the wrong one: see docs/runbooks/damaged-records.md",
			ErrFound, count(different, "replica")))
	}
	return all, err
}

func topicsRecopy(f *pflag.FlagSet) command {
	node := f.Int32("node", 0, "the `N` of the node whose replicas are wrong")
	return command{
		use: "recopy TOPIC[:PARTITIONS]... --node N", short: "Replace a node's replicas by new copies of their leaders', after a preview",
		long: "It repairs what 'chancery topics verify' has found. Make sure first that the leader is the right one. The partitions\n" +
			"take turns, and each has one replica fewer while it is copied.\n" +
			"The balancer leaves them where they are until 'chancery balancer release'.",
		examples: []string{"topics recopy prices:0 --node 3", "topics recopy prices:0,4 --node 3 --execute"},
		required: []string{"node"}, complete: topicNames, unbounded: true, destructive: true, previews: true,
		run: func(ctx context.Context, s *session, args []string) error {
			plan, err := s.planRecopy(ctx, *node, args...)
			if err != nil {
				return err
			}
			if s.execute {
				for i, m := range plan {
					if err := s.recopy(ctx, *node, m.Name()); err != nil {
						return fmt.Errorf("%d of %s were copied again: %w", i, count(len(plan), "partition"), err)
					}
				}
			}
			defer s.previewNote(s.execute)
			shown := tableOf(plan, "PARTITION REPLACED-ON KEPT-ON", func(m kafkaadmin.Move) row { return row{m.Shown(), *node, m.To} })
			return s.print(change[kafkaadmin.Move]{s.execute, plan}, shown)
		},
	}
}

func (s *session) planRecopy(ctx context.Context, node int32, args ...string) ([]kafkaadmin.Move, error) {
	ctx, cancel := s.step(ctx)
	defer cancel()
	selections, err := s.selections(ctx, args...)
	if err != nil {
		return nil, err
	}
	return s.admin.PlanRecopy(ctx, node, selections...)
}

// recopy checks a partition once more, since those before it may have taken hours.
func (s *session) recopy(ctx context.Context, node int32, partition string) error {
	plan, err := s.planRecopy(ctx, node, partition)
	if err != nil {
		return err
	}
	back, err := s.admin.Recopy(ctx, plan[0])
	if err != nil {
		return err
	}
	return s.awaitMoves(ctx, []kafkaadmin.Move{back}, false)
}
