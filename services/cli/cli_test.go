package cli

import (
	"errors"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/cli/connect"
	"chancery.example/chancery.git/services/cli/help"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/testkit/ports"
)

func testRoot(env map[string]string) *cobra.Command {
	root := &cobra.Command{Use: "chancery", SilenceErrors: true, SilenceUsage: true}
	root.AddCommand(Commands(session.Env{Getenv: func(name string) string { return env[name] }})...)
	return root
}

func shellWords(line string) []string {
	return output.Map(regexp.MustCompile(`'[^']*'|\S+`).FindAllString(line, -1), func(word string) string { return strings.Trim(word, "'") })
}

func TestExamplesParseInCI(t *testing.T) {
	invocation := regexp.MustCompile(`(?:  |\| )chancery ((?:'[^']*'|[^|<>\n])*)`)
	for _, c := range help.Descendants(testRoot(nil)) {
		examples := invocation.FindAllStringSubmatch(c.Example, -1)
		if len(examples) == 0 && !c.HasSubCommands() {
			t.Errorf("%s has no example", c.CommandPath())
		}
		for _, example := range examples {
			found, args, err := testRoot(nil).Find(shellWords(example[1]))
			if err := errors.Join(err, found.ParseFlags(args), found.ValidateArgs(found.Flags().Args())); err != nil {
				t.Errorf("%s: %v", example[1], err)
			}
		}
	}
}

func TestUsageErrorsNeedNoCluster(t *testing.T) {
	nobody, err := ports.FreeAddresses(1)
	if err != nil {
		t.Fatal(err)
	}
	for line, want := range map[string]string{
		"topics lsit -o json":                            "did you mean list?",
		"topics --delete --topic a":                      "missing command",
		"produce a -5":                                   "goes after --",
		"consume -t a":                                   "expected chancery consume TOPIC",
		"consume a -p 0":                                 "expected chancery consume TOPIC[:PARTITIONS]",
		"tenants update a":                               "did you mean 'chancery tenants alter'?",
		"tenants show a":                                 "did you mean 'chancery tenants describe'?",
		"groups delete g ''":                             "argument 2 is empty",
		"users delete u ''":                              "argument 2 is empty",
		"tokens expire id ''":                            "argument 2 is empty",
		"groups remove-members g m ''":                   "argument 3 is empty",
		"transactions list --older-than 2":               "such as 30m or 7d",
		"runbook POLICY_VIOLATON":                        "did you mean POLICY_VIOLATION?",
		"runbook stuck-grup":                             "did you mean stuck-group?",
		"consume a --group ''":                           "--group is empty",
		"topic consume a":                                "did you mean 'chancery consume TOPIC'?",
		"topics alter a --partitions 3":                  "'chancery topics add-partitions TOPIC --total N'",
		"consume --topic a":                              "expected chancery consume TOPIC",
		"consume a --max-messages 1":                     "did you mean --limit?",
		"consume a --from-beginning --from end":          "cannot be combined",
		"groups reset g --to-earliest":                   "did you mean --to start?",
		"topics create retention.ms=1d":                  "missing TOPIC",
		"topics create a flush.ms=1 -c flush.ms=2":       "expected one value",
		"topics describe":                                "missing TOPIC",
		"groups copy a b c":                              `unexpected argument "c"`,
		"topics list -o xml":                             "expected table, wide, json, yaml or name",
		"topics delete a --context ''":                   "--context is empty",
		"topics create a -p 0":                           "at least one partition",
		"topics trim a":                                  "missing --before",
		"groups reset g":                                 "either --to",
		"groups reset g --to 01/02/2026":                 "is not a position",
		"groups reset g --to end --topic ''":             "is not TOPIC",
		"groups remove-members g":                        "either members or --all",
		"configs set topic retention.ms=1":               "no configs after",
		"consume a --follow --to 5":                      "cannot be combined",
		"consume a --filter record.vaule==1":             "the fields are record.key",
		"nodes drain 1 --throttle 1,5MB":                 "expected bytes a second",
		"nodes reassign a:0":                             "is not an assignment",
		"acls delete --execute":                          "at least one filter",
		"acls delete --topic a --principal ''":           "is empty",
		"acls add --principal a --consumer --topic a*":   "--pattern prefixed",
		"quotas set --user a request_percentage=NaN":     "is not KEY=NUMBER",
		"transactions abort --topic a --start-offset 12": "missing --partition",
	} {
		root := testRoot(map[string]string{"CHANCERY_BOOTSTRAP_SERVER": nobody[0]})
		root.SetArgs(shellWords(line))
		if err := root.ExecuteContext(t.Context()); err == nil || errors.As(err, new(session.Failure)) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %T %[2]v, want a usage error with %q", line, err, want)
		}
	}
}

func TestNoFallbackToTheDefaultCluster(t *testing.T) {
	for _, p := range []connect.Properties{
		{"bootstrap.servers": ""}, {"bootstrap.servers": " , "}, {"spring.kafka.bootstrap-servers": "a:1"}, {"KAFKA_BOOTSTRAP_SERVERS": "a:1"},
	} {
		target, err := connect.Resolve(connect.Context{Properties: p}, "", func(string) string { return "" })
		if servers, invalid := target.Servers(); err == nil && invalid == nil {
			t.Errorf("%v: got servers %v, want an error", p, servers)
		}
	}
}

func TestDurationFlagsTakeDays(t *testing.T) {
	for commands := Commands(session.Env{}); len(commands) > 0; commands = append(commands[1:], commands[0].Commands()...) {
		commands[0].Flags().VisitAll(func(f *pflag.Flag) {
			if f.Value.Type() != "duration" {
				return
			}
			if err := f.Value.Set("2d"); err != nil {
				t.Errorf("%s --%s 2d: got %v, want it accepted", commands[0].CommandPath(), f.Name, err)
			}
		})
	}
}
