package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
)

func nodesRelocate(f *pflag.FlagSet) command {
	node := f.Int32("node", 0, "the `N` of the node")
	from := f.String("from", "", "only the replicas in the log directory `DIR`; without a topic, all of them")
	to := f.String("to", "", "the log directory `DIR` that they go to")
	noWait := noWaitFlag(f)
	return command{
		use: "relocate [TOPIC[:PARTITIONS]...] --node N --to DIR", short: "Move replicas to another disk of their node, after a preview",
		long: "The replicas stay in use meanwhile. To cancel a move, relocate the replica to the directory that it is in.\n" +
			"The node's config replica.alter.log.dirs.io.max.bytes.per.second limits the copying.",
		examples: []string{"nodes relocate orders:0,1 --node 2 --to /disk2", "nodes relocate --node 2 --from /disk1 --to /disk2 --execute"},
		required: []string{"node", "to"}, unbounded: true, destructive: true, complete: topicNames, previews: true,
		run: func(ctx context.Context, s *session, args []string) error {
			if len(args) == 0 && *from == "" {
				return usagef("expected topics, or --from DIR for all the replicas in a directory")
			}
			step, cancel := s.step(ctx)
			defer cancel()
			selections, err := s.selections(step, args...)
			if err == nil {
				_, err = s.admin.Partitions(step, selections...) // A mistyped name would look as if it had moved.
			}
			if err != nil {
				return err
			}
			plan := func(ctx context.Context) ([]kafkaadmin.Relocation, error) {
				return s.admin.Relocations(ctx, *node, strings.TrimSuffix(*from, "/"), strings.TrimSuffix(*to, "/"), selections...)
			}
			moves, err := plan(step)
			if err != nil {
				return err
			}
			advice := "To follow them: " + s.suggest(fmt.Sprintf("chancery nodes log-dirs %d --replicas -o wide", *node))
			if s.execute && len(moves) > 0 {
				if err := s.admin.Relocate(step, moves); err != nil {
					return explained{err, "Some moves may have started. " + advice}
				}
			}
			shown := tableOf(moves, moveHeader, func(m kafkaadmin.Relocation) row { return row{m.Shown(), m.From, m.To, size(m.BytesLeft)} })
			err = s.print(change[kafkaadmin.Relocation]{s.execute, moves}, shown)
			switch {
			case err != nil:
			case len(moves) == 0:
				s.note("Nothing on node %d needs to move.", *node)
			case !s.execute:
				s.previewNote(false)
			case *noWait:
				s.note("%s", advice)
			default:
				err = s.follow(ctx, len(moves), advice, func(ctx context.Context, bar *progress) (bool, error) {
					left, err := plan(ctx)
					stalled := showRelocations(bar, left)
					return len(left) == 0 && err == nil, cmp.Or(err, stalled)
				})
			}
			return err
		},
	}
}

// showRelocations fails if the node works on none of the moves that are left.
func showRelocations(bar *progress, left []kafkaadmin.Relocation) error {
	bytes := lists.Sum(left, func(m kafkaadmin.Relocation) int64 { return m.BytesLeft })
	bar.update(time.Now(), bytes, fmt.Sprintf("%s to move, %s to copy", count(len(left), "partition"), size(bytes)))
	if len(left) > 0 && !slices.ContainsFunc(left, func(m kafkaadmin.Relocation) bool { return m.Running }) {
		return fmt.Errorf("%s is still in %s: its move has failed or was canceled; the node's log says which", left[0].Name(), left[0].From)
	}
	return nil
}
