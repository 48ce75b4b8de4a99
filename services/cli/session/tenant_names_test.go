package session_test

import (
	"slices"
	"testing"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/cli"
	"chancery.example/chancery.git/services/cli/session"
)

func TestFlagsForGroupsAndPrincipalsTakeTenantsNames(t *testing.T) {
	for commands := cli.Commands(session.Env{}); len(commands) > 0; commands = append(commands[1:], commands[0].Commands()...) {
		commands[0].Flags().VisitAll(func(f *pflag.Flag) {
			placeholder, _ := pflag.UnquoteUsage(f)
			if _, ok := f.Value.(*session.NameFlag); !ok && slices.Contains([]string{"TOPIC", "GROUP", "PRINCIPAL"}, placeholder) {
				t.Errorf("%s --%s: want it in nameFlags", commands[0].CommandPath(), f.Name)
			}
		})
	}
}
