//go:build jvm

package jvm

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

// TestManualAddsAController runs the manual's file and commands, on a secure playground.
func TestManualAddsAController(t *testing.T) {
	k := installTools(t)
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{Storage: 1, Gateways: 1, Controllers: 1, Coordinators: 1, Secure: true})
	dir := t.TempDir()
	login := filepath.Join(p.Dir(), "clients", "admin.properties")
	file := filepath.Join(dir, "new.properties")
	withLogin := filepath.Join(dir, "tool.properties")
	local := strings.NewReplacer("/var/lib/chancery/metadata", dir, "ctl1:9090,ctl2:9090,ctl3:9090", p.Process("controller-1").Addresses["grpc"],
		"ctl4:9090", testkit.FreeAddress(t), "ctl4:9093", testkit.FreeAddress(t), "ctl4:9099", testkit.FreeAddress(t),
		" --command-config new.properties", "", "gateway:9092", p.Bootstrap[0]+" --command-config "+withLogin)
	properties := local.Replace(strings.Join(testkit.ManualCommands(t, "docs/production/by-hand.md", "A new controller"), "\n"))
	client, err := os.ReadFile(login)
	if err := errors.Join(err, os.WriteFile(file, []byte(properties), 0o600), os.WriteFile(withLogin, append(client, properties...), 0o600)); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), stateTime)
	defer cancel()
	controller := exec.CommandContext(ctx, testkit.Binary(t), "controllerd", "--config", file,
		"--set", "cluster.ssl.keystore.location="+filepath.Join(p.Dir(), "certs", "controllerd.pem"),
		"--set", "cluster.ssl.truststore.location="+filepath.Join(p.Dir(), "certs", "ca.pem"))
	if err := controller.Start(); err != nil {
		t.Fatal(err)
	}
	var directoryID []string
	wait.For(t, "the new controller's meta.properties", func() bool {
		meta, _ := os.ReadFile(filepath.Join(dir, "meta.properties"))
		directoryID = regexp.MustCompile(`directory.id=(.*)`).FindStringSubmatch(string(meta))
		return directoryID != nil
	})
	for _, command := range testkit.ManualCommands(t, "docs/production/by-hand.md", "Controllers and Kafka's scripts") {
		line := local.Replace(strings.Replace(command, " ID", " "+directoryID[1], 1))
		if out := k.runLine(t, line); strings.Contains(command, "describe") {
			out.counts(1, `Follower`)
		}
	}
	if err := controller.Wait(); ctx.Err() != nil {
		t.Errorf("the removed controller had to be killed (%v), want it to exit", err)
	}
}
