package nodes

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
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/cli/flags"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
)

func nodesRelocate(f *pflag.FlagSet) session.Command {
	node := f.Int32("node", 0, "the `N` of the node")
	from := f.String("from", "", "only the replicas in the log directory `DIR`; without a topic, all of them")
	to := f.String("to", "", "the log directory `DIR` that they go to")
	noWait := flags.NoWait(f)
	return session.Command{
		Use: "relocate [TOPIC[:PARTITIONS]...] --node N --to DIR", Short: "Move replicas to another disk of their node, after a preview",
		Long: "The replicas stay in use meanwhile. To cancel a move, relocate the replica to the directory that it is in.\n" +
			"The node's config replica.alter.log.dirs.io.max.bytes.per.second limits the copying.",
		Examples: []string{"nodes relocate orders:0,1 --node 2 --to /disk2", "nodes relocate --node 2 --from /disk1 --to /disk2 --execute"},
		Required: []string{"node", "to"}, Unbounded: true, Destructive: true, Complete: session.TopicNames, Previews: true,
		RequiredRole: kafkaadmin.Operator,
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			if len(args) == 0 && *from == "" {
				return session.Usagef("expected topics, or --from DIR for all the replicas in a directory")
			}
			step, cancel := s.Step(ctx)
			defer cancel()
			selections, err := s.Selections(step, args...)
			if err == nil {
				_, err = s.Admin.Partitions(step, selections...) // A mistyped name would look as if it had moved.
			}
			if err != nil {
				return err
			}
			plan := func(ctx context.Context) ([]kafkaadmin.Relocation, error) {
				return s.Admin.Relocations(ctx, *node, strings.TrimSuffix(*from, "/"), strings.TrimSuffix(*to, "/"), selections...)
			}
			moves, err := plan(step)
			if err != nil {
				return err
			}
			advice := "To follow them: " + s.Suggest(fmt.Sprintf("chancery nodes log-dirs %d --replicas -o wide", *node))
			if s.Execute && len(moves) > 0 {
				if err := s.Admin.Relocate(step, moves); err != nil {
					return session.WithAdvice(err, "Some moves may have started. "+advice)
				}
			}
			shown := output.TableOf(moves, moveHeader, func(m kafkaadmin.Relocation) output.Row {
				return output.Row{m.Shown(), m.From, m.To, phrase.SizeCell(m.BytesLeft)}
			})
			err = s.Print(output.Changes[kafkaadmin.Relocation]{Executed: s.Execute, Changes: moves}, shown)
			switch {
			case err != nil:
			case len(moves) == 0:
				s.Note("Nothing on node %d needs to move.", *node)
			case !s.Execute:
				s.PreviewNote(false)
			case *noWait:
				s.Note("%s", advice)
			default:
				err = follow(ctx, s, len(moves), advice, func(ctx context.Context, bar *output.Progress) (bool, error) {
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
func showRelocations(bar *output.Progress, left []kafkaadmin.Relocation) error {
	bytes := lists.Sum(left, func(m kafkaadmin.Relocation) int64 { return m.BytesLeft })
	bar.Update(time.Now(), bytes, fmt.Sprintf("%s to move, %s to copy", phrase.Count(len(left), "partition"), phrase.SizeCell(bytes)))
	if len(left) > 0 && !slices.ContainsFunc(left, func(m kafkaadmin.Relocation) bool { return m.Running }) {
		return fmt.Errorf("%s is still in %s: its move has failed or was canceled; the node's log says which", left[0].Name(), left[0].From)
	}
	return nil
}
