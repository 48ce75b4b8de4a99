//go:build jvm

package jvm

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

func drawn[V any](r *rand.Rand, values ...V) V { return values[r.IntN(len(values))] }

func TestACLDecisionsAreThoseOfKafka(t *testing.T) {
	// As for the other property tests, CI fixes the seed.
	seed, err := strconv.ParseUint(os.Getenv("RAPID_SEED"), 10, 64)
	if err != nil {
		seed = rand.Uint64()
	}
	r := rand.New(rand.NewPCG(seed, 0))
	// No character sorts below "*": Kafka's scan for wildcard ACLs can loop forever on such names.
	name := func() (s string) {
		for range 1 + r.IntN(3) {
			s += drawn(r, "a", "a", "a", "b", "h", "*", "-", "é")
		}
		return s
	}
	operation := func() acl.Operation {
		return drawn(r, acl.Write, acl.Describe, acl.Read+acl.Operation(r.IntN(int(acl.TwoPhaseCommit-acl.Read)+1)))
	}
	result := map[bool]string{true: "ALLOWED", false: "DENIED"}
	type question struct{ acls, text, ours string }
	var questions []question
	kafka := installTools(t).start(t, "Decisions")
	for range 1000 {
		var index *acl.Index
		open := drawn(r, false, true)
		acls := fmt.Sprintln("reset", open)
		for range r.IntN(60) {
			b := acl.Binding{
				Pattern:   acl.Pattern{Type: drawn(r, acl.Topic, acl.Group), Name: name(), PatternType: drawn(r, acl.Literal, acl.Prefixed)},
				Principal: drawn(r, "User:a", "User:ab", acl.Everyone, "Group:*"), Operation: drawn(r, acl.All, operation(), operation()),
				Host:       drawn(r, "*", "*", "*", "10.0.0.1", "10.0.0.3/31", "0.0.0.0/0", "2001:db8:0:0:0:0:0:1", "2001:db8::/64"),
				Permission: drawn(r, acl.Allow, acl.Allow, acl.Deny),
			}
			if !index.Contains(b) {
				index = index.With(b)
				acls += fmt.Sprintln("acl", b.Principal, b.Host, int8(b.Operation), int8(b.Type), b.Name, b.PatternType, b.Permission)
			}
		}
		fmt.Fprint(kafka.stdin, acls)
		for range 50 {
			principal := drawn(r, "User:a", "User:ab", "Group:a")
			host := drawn(r, "10.0.0.1", "10.0.0.2", "2001:db8::1", "2001:db9::1")
			s := acl.NewSubject(principal, host, open)
			op := operation()
			kind := drawn(r, acl.Topic, acl.Group)
			resource := name()
			if resource[0] == '*' {
				resource = "*" // Kafka overlooks wildcard ACLs for longer names that start with it
			}
			q := question{acls, fmt.Sprintln("ask", principal, host, int8(op), int8(kind), resource),
				result[index.Authorize(&s, op, kind, resource).Allowed] + " " + result[index.AuthorizeAny(&s, acl.Write, kind).Allowed]}
			questions = append(questions, q)
			fmt.Fprint(kafka.stdin, q.text)
		}
	}
	kafka.stop(t)
	answers := kafka.output()
	if len(answers) != len(questions) {
		t.Fatalf("got %d answers, want %d", len(answers), len(questions))
	}
	for i, q := range questions {
		if q.ours != answers[i] {
			t.Fatalf("RAPID_SEED=%d:\n%s%sgot %s, want %s", seed, q.acls, q.text, q.ours, answers[i])
		}
	}
}

// TestACLCommandsOfTheManual runs the commands of docs/production/security.md, and checks their effect with Kafka's tools.
func TestACLCommandsOfTheManual(t *testing.T) {
	const login = "org.apache.kafka.common.security.plain.PlainLoginModule required "
	const tool = "org.apache.kafka.tools.AclCommand"
	k := installTools(t)
	dir := t.TempDir()
	gateway := testkit.FreeAddress(t)
	controller := testkit.FreeAddress(t)
	properties := map[string]string{
		"listeners": "CLIENT://" + gateway + ",CONTROLLER://" + controller, "controller.listener.names": "CONTROLLER",
		"listener.security.protocol.map": "CLIENT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT", "sasl.enabled.mechanisms": "PLAIN",
		"listener.name.client.plain.sasl.jaas.config":     login + "user_admin=secret user_alice=secret;",
		"listener.name.controller.plain.sasl.jaas.config": login + "user_admin=secret;",
	}
	for _, line := range testkit.ManualCommands(t, "docs/production/security.md", "Authorization") {
		key, value, _ := strings.Cut(line, "=")
		properties[key] = value
	}
	testkit.StartAll(t, testkit.AllOptions{Properties: properties})
	config := func(user string) string {
		path := filepath.Join(dir, user)
		text := "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config=" + login + "username=" + user + " password=secret;\n"
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	alice := func(stdin, class string, args ...string) result {
		return k.run(t, stdin, class, append(args, "--bootstrap-server", gateway, "--command-config", config("alice"))...)
	}
	commands := testkit.ManualCommands(t, "docs/production/security.md", "Managing ACLs")
	manual := func(i int) result {
		line := strings.ReplaceAll(commands[i], "'", "") + " --command-config " + config("admin") + " -b " + gateway
		out, err := exec.CommandContext(t.Context(), testkit.Binary(t), strings.Fields(line)[1:]...).CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", line, err, out)
		}
		return result{t: t, call: line, output: string(out)}
	}
	consume := func(group string) result {
		return alice("", consoleConsumerTool, "--topic", "shop.orders", "--group", group, "--from-beginning", "--max-messages", "1")
	}
	alice("", topicsTool, "--create", "--topic", "shop.orders").failed().says(`Authorization failed`)
	alice("", tool, "--list").failed().says(`ClusterAuthorizationException`)
	manual(0)
	alice("", topicsTool, "--create", "--topic", "shop.orders").ok()
	alice("first\n", consoleProducerTool, "--topic", "shop.orders", "--sync").ok()
	manual(1)
	manual(2)
	consume("billing").ok().says(`^first$`)
	manual(3).counts(6, `User:`)
	k.run(t, "", tool, "--bootstrap-server", gateway, "--command-config", config("admin"), "--list", "--topic", "shop.orders", "--resource-pattern-type", "match").
		counts(6, `principal=`).says(`host=10\.9\.0\.0/16`)
	manual(4)
	consume("billing").says(`total of 0 messages`)
	k.run(t, "", tool, "--bootstrap-controller", controller, "--command-config", config("admin"), "--add", "--cluster", "--allow-principal", "User:alice", "--operation", "Describe").ok()
	wait.For(t, "the ACL to reach the gateway", func() bool { return alice("", tool, "--list").exit == 0 })
}
