package nodes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/extensions/report"
)

func nodesDemote(*pflag.FlagSet) session.Command {
	return session.Command{
		Use: "demote NODE...", Short: "Take the leaderships away from nodes, until 'nodes undemote'",
		Long: "It lasts across restarts, copies nothing, and returns when the leaders have moved. The nodes still lead where no other\n" +
			"replica can, and acks=all still waits for them.",
		Examples: []string{"nodes demote 3"}, Risky: true, Unbounded: true, Complete: session.NodeIDs,
		RequiredRole: kafkaadmin.Operator,
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			ids, err := parseNodes(args)
			if err == nil {
				err = changeDemotion(ctx, s, balance.Change{Demote: ids})
			}
			if err == nil && !s.DryRun {
				err = awaitDemotion(ctx, s, ids)
			}
			return s.DoneUnless(err, "NODE", "demoted", lists.Map(ids, nodeName)...)
		},
	}
}

func nodesUndemote(*pflag.FlagSet) session.Command {
	return session.Command{
		Use: "undemote NODE...", Short: "Let demoted nodes lead again",
		Long:     "Each partition that prefers one of them returns as soon as that replica is in sync.",
		Examples: []string{"nodes undemote 3"}, Risky: true, Complete: session.NodeIDs,
		RequiredRole: kafkaadmin.Operator,
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			ids, err := parseNodes(args)
			if err != nil {
				return err
			}
			demoted := s.Admin.Processes(ctx).Demoted()
			err = changeDemotion(ctx, s, balance.Change{Undemote: ids})
			cleared := lists.Pick(ids, func(id int32) (string, bool) { return nodeName(id), slices.Contains(demoted, id) })
			return s.DoneUnless(err, "NODE", "undemoted", cleared...)
		},
	}
}

func nodeName(id int32) string { return fmt.Sprint(id) }

func changeDemotion(ctx context.Context, s *session.Session, change balance.Change) error {
	ctx, cancel := s.Step(ctx)
	defer cancel()
	if _, err := s.Admin.Balancer(ctx, nil, 1); errors.Is(err, report.ErrUnsupported) {
		return errors.New("only Chancery can demote a node; here, put it last in its partitions' replicas with 'chancery nodes reassign'")
	}
	_, err := changeBalancer(ctx, s, change)
	return err
}

// awaitDemotion waits until the nodes lead only partitions that no other replica can take.
func awaitDemotion(ctx context.Context, s *session.Session, ids []int32) error {
	const stays = "the nodes stay demoted"
	var led []kafkaadmin.Partition
	fewest := -1
	lastMove := time.Now()
	err := s.Poll(ctx, "The nodes stay demoted.", stays, func(ctx context.Context, _ *output.Progress) (bool, error) {
		demoted := slices.Concat(ids, s.Admin.Processes(ctx).Demoted())
		partitions, err := s.Admin.Partitions(ctx)
		if err != nil {
			return false, err
		}
		led = lists.Filter(partitions, func(p kafkaadmin.Partition) bool { return slices.Contains(ids, p.Leader) })
		left := lists.Filter(led, func(p kafkaadmin.Partition) bool {
			return slices.ContainsFunc(p.ISR, func(id int32) bool { return !slices.Contains(demoted, id) })
		})
		if fewest < 0 || len(left) < fewest {
			fewest = len(left)
			lastMove = time.Now()
		}
		if len(left) > 0 && time.Since(lastMove) > s.Timeout {
			return true, fmt.Errorf("%s, but still lead %s, such as %s, whose other replicas are behind or in trouble: see 'chancery diagnose'",
				stays, phrase.Count(len(left), "partition"), left[0].Name())
		}
		return len(left) == 0, nil
	})
	if err == nil && len(led) > 0 {
		s.Say("warning: no other replica can lead %s, such as %s", phrase.Count(len(led), "partition"), led[0].Shown())
	}
	return err
}
