package topics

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
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/cli/nodes"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
)

// This file has 'topics verify', which finds replicas that differ from their leader, and 'topics recopy', which replaces such a replica
// by a new copy.

func topicsVerify(*pflag.FlagSet) session.Command {
	return session.Command{
		Use: "verify [TOPIC[:PARTITIONS]...]", Short: "Compare the replicas of topics; the exit code is 3 if they differ",
		Long: "It compares what each replica would give a read_committed consumer: all records, or the last value of each key of a\n" +
			"compacted topic. The nodes read their logs whole, and the command needs about 100 bytes for each key of each replica\n" +
			"of one compacted partition. Without a topic it verifies all, internal ones too. " + session.PatternHelp,
		Examples: []string{"topics verify prices", "topics verify"}, Complete: session.TopicNames, Unbounded: true,
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			step, cancel := s.Step(ctx)
			defer cancel()
			selections, err := s.Selections(step, args...)
			if err != nil {
				return err
			}
			partitions, err := s.Admin.Partitions(step, selections...)
			if err != nil {
				return err
			}
			shared, err := s.Admin.SharedTopics(step)
			if err != nil {
				return err
			}
			own := lists.Filter(partitions, func(p kafkaadmin.Partition) bool { return !slices.Contains(shared, p.Topic) })
			if len(own) < len(partitions) && len(args) > 0 {
				return errors.New("only its owner can verify a shared topic: see 'chancery tenants shares'")
			}
			checks, err := verifyReplicas(ctx, s, own)
			const header = "PARTITION NODE LEADER RECORDS FINGERPRINT RESULT"
			return session.List(s, "replicas", checks, err, header, func(c kafkaadmin.ReplicaCheck) output.Row {
				return output.Row{c.Shown(), c.Node, c.Leader, c.Records, c.Fingerprint, cmp.Or(c.Difference, c.Error, "ok")}
			})
		},
	}
}

func verifyReplicas(ctx context.Context, s *session.Session, partitions []kafkaadmin.Partition) (all []kafkaadmin.ReplicaCheck, err error) {
	bar := s.Progress()
	defer bar.Clear()
	for _, p := range partitions {
		var checks []kafkaadmin.ReplicaCheck
		checks, err = s.Admin.VerifyReplicas(ctx, p, func(left int64) {
			bar.Update(time.Now(), left, fmt.Sprintf("%s: %s left", p.Name(), phrase.Count(left, "offset")))
		})
		all = append(all, checks...)
		if err != nil {
			break
		}
	}
	different := len(lists.Filter(all, func(c kafkaadmin.ReplicaCheck) bool { return c.Difference != "" }))
	unread := len(lists.Filter(all, func(c kafkaadmin.ReplicaCheck) bool { return c.Difference == "" && c.Error != "" }))
	if unread > 0 {
		err = errors.Join(err, fmt.Errorf("%s could not be compared", phrase.Count(unread, "replica")))
	}
	if different > 0 {
		err = errors.Join(err, fmt.Errorf("%w differences in %s; the leader may be the wrong one: see docs/runbooks/damaged-records.md",
			session.ErrFound, phrase.Count(different, "replica")))
	}
	return all, err
}

func topicsRecopy(f *pflag.FlagSet) session.Command {
	node := f.Int32("node", 0, "the `N` of the node whose replicas are wrong")
	return session.Command{
		Use: "recopy TOPIC[:PARTITIONS]... --node N", Short: "Replace a node's replicas by new copies of their leaders', after a preview",
		Long: "It repairs what 'chancery topics verify' has found. Make sure first that the leader is the right one. The partitions\n" +
			"take turns, and each has one replica fewer while it is copied.\n" +
			"The balancer leaves them where they are until 'chancery balancer release'.",
		Examples: []string{"topics recopy prices:0 --node 3", "topics recopy prices:0,4 --node 3 --execute"},
		Required: []string{"node"}, Complete: session.TopicNames, Unbounded: true, Destructive: true, Previews: true,
		RequiredRole: kafkaadmin.Operator,
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			plan, err := planRecopy(ctx, s, *node, args...)
			if err != nil {
				return err
			}
			if s.Execute {
				for i, m := range plan {
					if err := recopy(ctx, s, *node, m.Name()); err != nil {
						return fmt.Errorf("%d of %s were copied again: %w", i, phrase.Count(len(plan), "partition"), err)
					}
				}
			}
			defer s.PreviewNote(s.Execute)
			shown := output.TableOf(plan, "PARTITION REPLACED-ON KEPT-ON", func(m kafkaadmin.Move) output.Row { return output.Row{m.Shown(), *node, m.To} })
			return s.Print(output.Changes[kafkaadmin.Move]{Executed: s.Execute, Changes: plan}, shown)
		},
	}
}

func planRecopy(ctx context.Context, s *session.Session, node int32, args ...string) ([]kafkaadmin.Move, error) {
	ctx, cancel := s.Step(ctx)
	defer cancel()
	selections, err := s.Selections(ctx, args...)
	if err != nil {
		return nil, err
	}
	return s.Admin.PlanRecopy(ctx, node, selections...)
}

// recopy copies one partition's replica again, and waits for that. It checks the partition once more first, since those before it may
// have taken hours.
func recopy(ctx context.Context, s *session.Session, node int32, partition string) error {
	plan, err := planRecopy(ctx, s, node, partition)
	if err != nil {
		return err
	}
	back, err := s.Admin.Recopy(ctx, plan[0])
	if err != nil {
		return err
	}
	return nodes.AwaitMoves(ctx, s, []kafkaadmin.Move{back}, false)
}
