package cli

import (
	"slices"
	"testing"

	"github.com/spf13/pflag"
)

func TestFlagsForGroupsAndPrincipalsTakeTenantsNames(t *testing.T) {
	for commands := (Env{}).Commands(); len(commands) > 0; commands = append(commands[1:], commands[0].Commands()...) {
		commands[0].Flags().VisitAll(func(f *pflag.Flag) {
			placeholder, _ := pflag.UnquoteUsage(f)
			if _, ok := f.Value.(*nameFlag); !ok && slices.Contains([]string{"TOPIC", "GROUP", "PRINCIPAL"}, placeholder) {
				t.Errorf("%s --%s: want it in nameFlags", commands[0].CommandPath(), f.Name)
			}
		})
	}
}
