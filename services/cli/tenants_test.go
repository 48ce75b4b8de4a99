package cli

import (
	"slices"
	"testing"

	"github.com/spf13/pflag"
)

func TestTenantSizesTakeUnits(t *testing.T) {
	for _, c := range []struct{ key, value, want string }{
		{"max.local.bytes", "1.5GiB", "1610612736"}, {"max.local.bytes", "9007199254740993", "9007199254740993"},
		{"produce.byte.rate", "10MB/s", "10000000"}, {"max.local.bytes", "unlimited", "unlimited"}, {"max.local.bytes", "", ""},
		{"max.topics", "1KiB", "1KiB"}, {"listeners", "10MB", "10MB"},
		{"max.local.bytes", "10MB/s", "refused"}, {"max.local.bytes", "1,5MB", "refused"}, {"max.local.bytes", "9EiB", "refused"},
	} {
		got, err := plainTenantValue(c.key, c.value)
		if err != nil {
			got = "refused"
		}
		if got != c.want {
			t.Errorf("%s=%s: got %s, want %s", c.key, c.value, got, c.want)
		}
	}
}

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
