//go:build deploy && linux

package deploy

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
)

// TestExamples runs the manual's commands on the unchanged files of deploy/.
func TestExamples(t *testing.T) {
	dir := t.TempDir()
	run(t, "tar", "-xf", artifact(t, "tar.gz"), "-C", dir, "--strip-components=1")
	check(t, os.Symlink(testkit.Root(t)+"/deploy", dir+"/deploy"))
	var processes []*process
	for _, line := range testkit.ManualCommands(t, "docs/production/by-hand.md", "Each service on its own") {
		args := strings.Fields(strings.TrimSuffix(line, "&"))
		cmd := exec.Command(dir+"/bin/"+args[0], args[1:]...)
		cmd.Dir = dir
		processes = append(processes, start(t, args[1], cmd))
	}
	for _, p := range processes {
		p.awaitReady(t)
	}
	seed := kgo.SeedBrokers("localhost:9092")
	roundTrip(t, seed)
	awaitTiering(t, dir+"/data/remote", seed)
	for _, p := range slices.Backward(processes) {
		check(t, p.stop(patience))
	}
}
