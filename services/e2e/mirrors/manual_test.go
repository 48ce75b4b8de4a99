package mirrors

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
)

// follow runs the commands under a heading of the manual, with the addresses replaced, and returns their output.
func (c *linkSide) follow(page, heading string, addresses *strings.Replacer) (output string) {
	c.t.Helper()
	for _, line := range testkit.ManualCommands(c.t, "docs/"+page, heading) {
		output += c.Run(addresses.Replace(strings.TrimPrefix(line, "chancery ")))
	}
	return output
}

func wantOutput(t *testing.T, output string, patterns ...string) {
	t.Helper()
	for _, pattern := range patterns {
		if !regexp.MustCompile("(?m)" + pattern).MatchString(output) {
			t.Errorf("got this output, want %q in it:\n%s", pattern, output)
		}
	}
}

func TestThePageOnDisasterRecovery(t *testing.T) {
	slots.Parallel(t)
	const page = "tasks/disaster-recovery.md"
	eastern, western := startPlatforms(t, nil, nil)
	east := eastern.linkSide
	west := western.linkSide
	addresses := strings.NewReplacer("--source east:9097", "--source "+eastern.secure, "--source west:9097", "--source "+western.secure,
		"--context east", "-b "+east.address, "--context west", "-b "+west.address)
	eastern.addTenant("acme", "events")
	eastern.as("acme").write("events", 0, "x")
	east.CreateTopic("orders", 1, -1)
	east.write("orders", 0, "a", "b")
	west.follow(page, "Set up the standby", addresses)
	west.awaitCopy(east, "orders")

	west.Run("mirrors pause orders")
	east.write("orders", 0, "lost")
	west.awaitMirror("orders", "to know the source's end", func(m report.Mirror) bool { return m.Copies[0].SourceEnd == 3 })
	east.all.Stop()
	wantOutput(t, west.follow(page, "Fail over", addresses), `^orders:0 +2 +1 +-$`, `^orders:0 +2 +1 +0$`)
	west.write("orders", 0, "c", "d")

	east.all.Start()
	wantOutput(t, west.follow(page, "Make the old primary a mirror", addresses), `^orders:0 +truncate +1 +2 +0 +2$`, `^Saved 1 record to surplus.jsonl`)
	east.awaitCopy(west, "orders")
	east.wantValues("orders", "a", "b", "c", "d")
	west.Run("produce orders < surplus.jsonl")

	west.follow(page, "Return", addresses)
	east.write("orders", 0, "e")
	west.awaitCopy(east, "orders")
	for _, c := range []*linkSide{east, west} {
		c.wantValues("orders", "a", "b", "c", "d", "lost", "e")
		wantOutput(t, c.Run("diagnose"), "No problem")
	}

	west.follow(page, "Move one tenant", addresses)
	western.as("acme").write("events", 0, "y")
	east.Run("tenants delete acme --delete-topics")
	west.Run("mirrors list --link east --wait")
	western.as("acme").wantValues("events", "x", "y")
}

func TestThePagesOnMirroring(t *testing.T) {
	slots.Parallel(t)
	source := startOne(t, nil)
	target := startOne(t, map[string]string{"remote.log.storage.system.enable": "true", "rlmm.config.remote.log.metadata.topic.num.partitions": "1"})
	addresses := strings.NewReplacer("kafka1:9092", source.address, "localhost:9092", target.address)
	for _, topic := range []string{"orders", "events"} {
		source.CreateTopic(topic, 1, -1)
		source.write(topic, 0, "a")
	}
	target.follow("tasks/mirroring.md", "Mirroring", addresses)
	target.follow("tasks/mirroring.md", "An archive", addresses)
	target.awaitCopy(source, "orders", "events")
	wantOutput(t, target.follow("tasks/mirroring.md", "Watching it", addresses), `^orders:0 +1 +\d+B +0 +equal$`)
	if got := target.TopicConfig("events", "retention.ms"); got != "31536000000" {
		t.Errorf("the archive keeps records for %s ms, want a year", got)
	}

	target.CreateTopic("acme.sales", 1, -1)
	target.write("acme.sales", 0, "a")
	target.Run("tenants create acme")
	wantOutput(t, target.follow("tasks/mirroring.md", "Tenants", addresses), `@acme/acme.sales +move +promoted `)

	const runbook = "runbooks/mirror-stopped.md"
	source.Run("topics delete orders")
	source.CreateTopic("orders", 1, -1)
	source.Run("produce orders new")
	target.awaitMirror("orders", "to stop", func(m report.Mirror) bool { return m.Copies[0].Stop != nil })
	wantOutput(t, target.follow(runbook, "Find the cause", addresses), `^orders:0 .* (recreated|deleted): `)
	wantOutput(t, target.Shell().Run("chancery diagnose"), "1 partition no longer mirrored", "chancery mirrors resync orders")
	wantOutput(t, target.follow(runbook, "Resync", addresses), `^orders:0 +recreate +1 +0 +0 +1$`)
	wantOutput(t, target.follow(runbook, "Check", addresses), ` equal$`)
	target.awaitState("orders", mirror.Mirroring)
	target.wantValues("orders", "new")
	saved, err := os.ReadFile(filepath.Join(target.Shell().Dir, "dropped.jsonl"))
	must(t, err)
	wantOutput(t, string(saved), `"value":"a"`)
}

func TestCommands(t *testing.T) {
	slots.Parallel(t)
	source := startOne(t, nil)
	target := startOne(t, nil)
	target.Shell().Env = append(target.Shell().Env, "SOURCE="+source.address, "NOBODY="+testkit.FreeAddress(t))
	target.Shell().Replay("testdata/commands.txt")
}
