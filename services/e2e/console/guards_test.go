package console

import (
	"fmt"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
)

// guardsSetup leaves key 7 of the topic customers in partition 0, where librdkafka puts it. Java would put it into partition 3.
const guardsSetup = `set -e
chancery topics create ledger floor empty payments retention.ms=forever
chancery topics create customers -p 6 cleanup.policy=compact
for topic in ledger floor; do echo '{"value":"old","timestamp":1000}' | chancery produce $topic -i json; done
seq 30 | sed 's/$/:data/' | chancery produce customers --key-separator : --partitioner librdkafka
echo '{"type":"record","name":"Payment","fields":[{"name":"amount","type":"int"}]}' | chancery schemas register payments-value - --format avro
echo '"long"' | chancery schemas register payments-key - --format avro
chancery policies set retention.ms --min 1h --except 'ledger|empty'
for user in billing-app gone1 gone2 gone3; do echo secret | chancery users set $user; done
chancery groups reset billing --topic ledger --to start --execute`

func startForGuards(t *testing.T) (*consoleServer, *testkit.Shell) {
	c := start(t, testkit.CommandProperties(), properties{"schema.registry.listeners": testkit.FreeAddress(t)})
	shell := testkit.NewShell(t, c.Bootstrap)
	shell.Env = append(shell.Env, "TZ=UTC")
	shell.MustRun(guardsSetup)
	return c, shell
}

// mistake is one slip as a command, as a form of the console, and as a file for apply. A way that cannot express it is empty.
type mistake struct {
	command string
	// form is a path with the fields that are posted to it, if any.
	form             []string
	file, applyFlags string
}

func wrongConfig(topic, key, value string) mistake {
	return mistake{
		command: fmt.Sprintf("configs set topic %s %s=%s --dry-run", topic, key, value),
		form:    []string{"/settings/edit?" + form("kind", "topic", "name", topic, "key", key), "value", value},
		file:    fmt.Sprintf("topics: {%s: {configs: {%s: %s}}}", topic, key, value),
	}
}

func TestTheGuardsOfCompactionInTheStore(t *testing.T) {
	slots.Parallel(t)
	c := start(t, testkit.CommandProperties(), properties{
		"remote.log.storage.system.enable": "true", "remote.log.storage.manager.class.name": "dir", "rsm.config.dir.path": t.TempDir(),
	})
	shell := testkit.NewShell(t, c.Bootstrap)
	shell.MustRun(`set -e
chancery topics create events remote.storage.enable=true local.retention.ms=1h
chancery topics create prices cleanup.policy=compact retention.ms=7d
chancery topics create unbounded cleanup.policy=compact retention.ms=forever
chancery produce events -k a b`)
	v := visit(t, c.url, nil)
	for _, row := range []struct {
		mistake
		want, absent string
	}{
		{wrongConfig("events", "cleanup.policy", "compact"), "only the last record of each key", "undone in place"},
		{wrongConfig("prices", "remote.storage.enable", "true"), "cannot be undone in place", "Data loss"},
		{wrongConfig("unbounded", "remote.storage.enable", "true"), "finite local retention", "undone in place"},
	} {
		for way, answer := range row.answers(shell, v) {
			if !strings.Contains(answer, row.want) || strings.Contains(answer, row.absent) {
				t.Errorf("%s: %s answers %q, want %q without %q", row.command, way, answer, row.want, row.absent)
			}
		}
	}
	tiering := wrongConfig("prices", "remote.storage.enable", "true").form
	v.post(tiering[0], "value", "true", "confirm", "tier")
	if got := shell.Run("chancery configs set topic prices remote.storage.enable=false"); !strings.Contains(got, "must keep remote.storage.enable=true") {
		t.Errorf("got %q, want a topic that the console has tiered", got)
	}
	if got := shell.Run("chancery configs set topic prices retention.ms=6h"); strings.Contains(got, "no effect") {
		t.Errorf("got %q, want no warning for the limit that the local retention follows", got)
	}
	if got := shell.Run("chancery produce prices -k a --tombstone --dry-run"); strings.Contains(got, "lacks compact") {
		t.Errorf("got %q, want a topic that counts as compacted", got)
	}
}

// withoutForm is for a mistake that the console refuses outright.
func withoutForm(m mistake) mistake {
	m.form = nil
	return m
}

func wrongQuota(user, rate string) mistake {
	return mistake{
		command: fmt.Sprintf("quotas set --user '%s' producer_byte_rate=%s", user, rate),
		form:    []string{"/quotas/edit", "user", user, "key", "producer_byte_rate", "value", rate},
		file:    fmt.Sprintf("quotas: [{user: %q, producer_byte_rate: %q}]", user, rate),
	}
}

func wrongACL(principal string) mistake { return wrongRule("allow", principal) }

func wrongRule(permission, principal string) mistake {
	return mistake{
		command: fmt.Sprintf("acls add --%s --principal '%s' --topic t --operation read", permission, principal),
		form:    []string{"/acls/edit", "permission", permission, "pattern", "literal", "principal", principal, "resource", "topic", "name", "t", "operation", "read"},
		file:    fmt.Sprintf("acls: [{principal: %q, permission: %s, topic: t, operations: read}]", principal, permission),
	}
}

func wrongRecord(topic, key, value string) mistake {
	return mistake{
		command: fmt.Sprintf("produce %s -k %s '%s' --dry-run", topic, key, value),
		form:    []string{"/topics/" + topic + "/send", "key", key, "value", value},
	}
}

func wrongTombstone(topic, key string) mistake {
	return mistake{
		command: fmt.Sprintf("produce %s -k %s --tombstone --dry-run", topic, key),
		form:    []string{"/topics/" + topic + "/send", "key", key, "value-format", "null"},
	}
}

// answers makes the mistake in each way. The file is first, since it has nothing to say about a change that has been made.
func (m mistake) answers(shell *testkit.Shell, v *visitor) map[string]string {
	answers := map[string]string{}
	if m.file != "" {
		answers["apply"] = shell.Run(fmt.Sprintf("echo '%s' | chancery apply -f - %s", m.file, m.applyFlags))
	}
	answers["the command"] = shell.Run("echo secret | chancery " + m.command)
	if len(m.form) == 1 {
		answers["the console"] = v.get(m.form[0]).text
	} else if m.form != nil {
		answers["the console"] = v.post(m.form[0], m.form[1:]...).text
	}
	return answers
}

func TestCommandsConsoleAndApplyHaveTheSameGuards(t *testing.T) {
	slots.Parallel(t)
	c, shell := startForGuards(t)
	v := visit(t, c.url, nil)
	for _, row := range []struct {
		mistake
		// want has texts with | between them. One that begins with ! must be absent.
		want string
	}{
		{wrongConfig("ledger", "retention.ms", "12m"), "12m is read as 12 minutes|Data loss|loses up to 1 record"},
		{withoutForm(wrongConfig("ledger", "retention.ms", "7")), "7 is read as 7ms|Data loss"},
		{wrongConfig("ledger", "cleanup.policy", "compact"), "Data loss|only the last record of each key"},
		{wrongConfig("empty", "retention.ms", "1y"), "1y is read as 365 days|!Data loss"},
		{wrongConfig("empty", "retention.ms", "6mo"), "6mo is read as 180 days|!Data loss"},
		{wrongConfig("floor", "retention.ms", "12m"), "the policy requires at least|!Data loss"},
		{wrongConfig("empty", "local.retention.ms", "1h"), "has no effect"},
		{wrongQuota("User:shop", "1MB"), `would apply to nobody|does not mean the user "shop"`},
		{wrongQuota("shop*", "1MB"), "would apply to nobody|is no wildcard"},
		{wrongQuota("*", "1MB"), "would apply to nobody|--default-user"},
		{wrongRule("deny", "thief*"), "would stop nobody|is no wildcard"},
		{wrongRule("deny", "User:User:thief"), "would stop nobody"},
		{wrongRule("deny", "user:thief"), `the type is spelled "User"`},
		{wrongQuota("billing_app", "1MB"), `did you mean "billing-app"`},
		{wrongQuota("billing-app", "1MB"), "producer_byte_rate|!did you mean"},
		{wrongQuota("comma", "1,5MB"), "1,5MB|such as|!Set producer_byte_rate"},
		{wrongACL("shop*"), "is no wildcard"},
		{wrongACL("user:shop"), `the type is spelled "User"`},
		{wrongACL("User:User:shop"), `does not mean the user "shop"`},
		{wrongACL("Billing-App"), `did you mean "billing-app"`},
		{wrongACL("alice,bob"), "not a list"},
		{wrongACL("CN=*.example.com,O=Shop"), "O=Shop|!wildcard|!not a list"},
		{wrongACL("*"), "User:*|!wildcard"},
		{wrongRecord("payments", "1", `{"amount": 1}`), "not encoded with the schema payments-key|not encoded with the schema payments-value"},
		{wrongRecord("customers", "7", "new"), `"7" is in partition 0, but the record goes to partition 3`},
		{wrongRecord("customers", "newcomer", "new"), `"newcomer" belongs in partition`},
		{wrongTombstone("customers", "7"), `"7" is in partition 0, but the tombstone goes to partition 3`},
		{wrongTombstone("customers", "nobody"), `erases nothing, because key "nobody" has no value`},
		{wrongTombstone("ledger", "7"), "erases nothing, because the topic's cleanup.policy lacks compact"},
		{mistake{
			command: "users set User:new", file: `users: {"User:new": {}}`,
			form: []string{"/users/new", "name", "User:new", "password", "p", "again", "p"},
		}, `does not mean the user "new"`},
		{mistake{
			command: "users set billing_app --close-connections",
			form:    []string{"/users/password?name=billing_app", "password", "p", "again", "p", "close-connections", "on"},
		}, "RESOURCE_NOT_FOUND"},
		{mistake{
			command: "users delete User:gone1", form: []string{"/users/delete?name=gone2", "confirm", "delete"},
			file: "manages: {users: gone3}", applyFlags: "--prune --execute",
		}, "keeps no old SCRAM password|delegation tokens"},
		{mistake{
			command: "groups reset billing --to 2026-03-01T14:30", form: []string{"/groups/billing/reset?to=2026-03-01T14:30"},
		}, "is read as 2026-03-01 14:30:00 UTC"},
	} {
		for way, got := range row.answers(shell, v) {
			for text := range strings.SplitSeq(row.want, "|") {
				if text, absent := strings.CutPrefix(text, "!"); strings.Contains(got, text) == absent {
					t.Errorf("%s, through %s: got %.1500s\nwant %s", row.command, way, got, row.want)
				}
			}
		}
	}
	if got := shell.Run("chancery quotas list; chancery acls list"); strings.Contains(got, "thief") || strings.Contains(got, "user=*") || strings.Contains(got, "user=User:") {
		t.Errorf("got %s, want none of the quotas and denials that were refused", got)
	}
	v.post("/topics/customers/send", "key", "7", "value-format", "null", "anyway", "").want(409, "Enter partition 0", "!Send anyway")
	v.post("/topics/customers/send", "key", "7", "value-format", "null", "partition", "0").want(200, "Sent to partition 0")
	const resend = "/topics/floor/records/0/0/resend"
	v.post(resend, "to", "payments").want(409, "not encoded with the schema payments-value", "Send anyway")
	v.post(resend, "to", "payments", "anyway", "").want(200, "Resent to payments", "at offset 0")
	v.post("/topics/customers/send", "value", "v").want(400, "no key", "!Send anyway")
}
