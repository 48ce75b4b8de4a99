package mirrors

import (
	"context"
	"slices"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
)

func mirrorsAccept(f *pflag.FlagSet) session.Command {
	var scope mirrorScope
	return scope.command(f, true, session.Command{
		Use: "accept [TOPIC...]", Short: "Let consumers read a compacted copy whose keys differ from its source's",
		Long: "Such a copy answers consumers with POLICY_VIOLATION, also after a failover, because it may lack keys or have deleted ones.\n" +
			"While the source is there, 'chancery mirrors resync' copies it again instead. " + session.PatternHelp,
		Examples: []string{"mirrors accept customers --execute", "mirrors accept --tenant acme --execute"},
		Risky:    true, Previews: true,
		Run: func(ctx context.Context, s *session.Session, _ []string) error {
			mirrors, err := scope.find(ctx, s)
			if err != nil {
				return err
			}
			mirrors = slices.DeleteFunc(mirrors, func(m kafkaadmin.Mirror) bool {
				return !slices.ContainsFunc(m.Copies, func(c report.Copy) bool { return c.Differs })
			})
			if len(mirrors) == 0 {
				s.Say("The keys of none of these topics were found to differ, so there is nothing to accept.")
				return nil
			}
			ctx, cancel := s.Step(ctx)
			defer cancel()
			changes := lists.Map(mirrors, func(m kafkaadmin.Mirror) mirror.Change { return m.Change(mirror.Accept) })
			changed, err := s.Admin.ChangeMirrors(ctx, !s.Execute, changes...)
			defer s.PreviewNote(s.Execute)
			status := "would be accepted"
			if s.Execute {
				status = "accepted"
			}
			return s.Done("TOPIC", status, err, changed...)
		},
	})
}
