package cli_test

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/testkit"
)

// precheckSetup has a user who may only look, the tenant acme with little room, and the read-only tenant frozen.
const precheckSetup = `set -e
for user in viewer other; do echo secret | chancery users set $user; done
chancery acls add --principal viewer --cluster --topic '*' --group '*' --operation describe,describe-configs
chancery topics create t; chancery produce t a b; chancery groups reset g --topic t --to 1 --execute
chancery policies set partitions --max 50
chancery tenants create acme listeners=ACME super.users=User:ANONYMOUS max.users=1 max.acls=1 max.quotas=1 max.partitions=4
chancery tenants create frozen listeners=FROZEN super.users=User:ANONYMOUS
echo secret | chancery users set @acme/first; chancery topics create @acme/a @acme/b @frozen/a
chancery groups reset g --topic a --to start --execute -b $FROZEN; chancery tenants suspend frozen --read-only`

func TestADryRunPredictsTheResult(t *testing.T) {
	t.Parallel()
	open := testkit.FreeAddress(t)
	sasl := testkit.FreeAddress(t)
	acme := testkit.FreeAddress(t)
	frozen := testkit.FreeAddress(t)
	properties := testkit.CommandProperties()
	maps.Copy(properties, map[string]string{
		"listeners":                      fmt.Sprintf("PLAINTEXT://%s,SASL://%s,ACME://%s,FROZEN://%s", open, sasl, acme, frozen),
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SASL:SASL_PLAINTEXT,ACME:PLAINTEXT,FROZEN:PLAINTEXT",
		"tenant.listener.names":          "ACME,FROZEN",
		"sasl.enabled.mechanisms":        "SCRAM-SHA-512",
		"delegation.token.secret.key":    "secret", "log.cleaner.backoff.ms": "100",
	})
	testkit.StartAll(t, testkit.AllOptions{Properties: properties})
	shell := testkit.NewShell(t, open)
	shell.Env = append(shell.Env, "ACME="+acme, "FROZEN="+frozen, "SASL="+sasl, "VIEWER=--command-config viewer.env")
	shell.MustRun(`printf '%s\n' "export KAFKA_BROKERS='$SASL'" 'KAFKA_SECURITY_PROTOCOL="SASL_PLAINTEXT"' KAFKA_SASL_MECHANISM=SCRAM-SHA-512 \
KAFKA_USERNAME=viewer KAFKA_PASSWORD=secret > viewer.env`)
	shell.MustRun(precheckSetup)
	apply := func(file string) string { return "echo '" + file + "' | chancery apply -f - --prune --execute" }

	// Each of these fails. Its dry run fails with the text, or else says that it has not checked the reason.
	for _, c := range [][2]string{
		{"echo p | chancery users set x $VIEWER", "lacks Alter"},
		{"chancery users delete other $VIEWER", "lacks Alter"},
		{"chancery acls add --principal x --producer --topic t $VIEWER", "lacks Alter"},
		{"chancery acls delete --principal viewer --execute $VIEWER", "lacks Alter"},
		{"chancery policies set replicas --min 1 $VIEWER", "lacks Alter"},
		{"chancery policies remove partitions $VIEWER", "lacks Alter"},
		{"chancery balancer pause $VIEWER", "lacks Alter"},
		{"chancery groups reset g --to end --execute $VIEWER", "lacks Read"},
		{"chancery groups copy g h --execute $VIEWER", "lacks Read"},
		{"chancery topics delete t $VIEWER", "Not checked: Delete on the cluster"},
		{"chancery tokens create --owner other $VIEWER", "Not checked: CreateTokens"},
		{"chancery policies set replicas --min 1 -b $ACME", "only for the operator"},
		{"echo p | chancery users set nobody --close-connections", "nothing was revoked"},
		{"echo p | chancery users set second -b $ACME", "max.users of 2"},
		{"echo p | chancery users set @acme/second", "max.users of 2"},
		{"echo p | chancery users set x -b $FROZEN", "suspended"},
		{"chancery groups delete g -b $FROZEN", "suspended"},
		{apply(`acls: [{principal: x, role: producer, topic: t}]`) + " $VIEWER", "lacks Alter"},
		{apply(`tenants: {new: {}}`) + " $VIEWER", "lacks Alter"},
		{apply(`manages: {topics: a}`) + " -b $FROZEN", "suspended"},
		{apply(`topics: {a: {partitions: 3}, b: {partitions: 3}}`) + " -b $ACME", "max.partitions of 6"},
		{apply(`quotas: [{user: a, producer_byte_rate: 1MB}, {user: b, producer_byte_rate: 1MB}]`) + " -b $ACME", "max.quotas of 2"},
		{apply(`{manages: {users: "*"}, users: {renamed: {password: {env: ACME}}}}`) + " -b $ACME", "max.users of 2"},
		{apply(`{tenants: {new: {max.topics: 1}}, topics: {"@new/a": {}, "@new/b": {}}}`), "max.topics of 2"},
		{apply(`tenants: {new: {listeners: ACME}}`), "ACME"},
		{apply(`{tenants: {new: {}}, topics: {"@new/a": {partitions: 51}}}`), "Not checked: whether the cluster and its policies accept the topics"},
		{"chancery acls add --principal x --producer --topic a -b $ACME", "max.acls of 3"},
		{"chancery topics add-partitions a b --total 3 -b $ACME", "max.partitions of 6"},
	} {
		got := expect(t, shell, c[0]+" --dry-run", c[1])
		if strings.Contains(got, session.DryRunNote) != strings.HasPrefix(c[1], "Not checked") {
			t.Errorf("%s: got %s, want the dry run to pass only if it cannot know", c[0], got)
		}
		expect(t, shell, c[0], "[exit status 1]")
	}

	// These succeed, although the tenant is at its limits.
	for _, line := range []string{
		"echo p | chancery users set first -b $ACME",
		"chancery groups reset g --to end --execute -b $FROZEN",
		`echo '{tenants: {acme: {max.users: 2}}, users: {"@acme/second": {password: {env: ACME}}}}' | chancery apply -f - --execute`,
	} {
		shell.MustRun(line + " --dry-run")
		shell.MustRun(line)
	}
	shell.Replay("testdata/daily.txt")
}
