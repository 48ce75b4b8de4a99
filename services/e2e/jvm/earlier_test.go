//go:build jvm

package jvm

import (
	"crypto/sha256"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/testkit"
)

// installEarlier fetches the server of an earlier release, such as kafka_2.13 3.9.1.
func installEarlier(t *testing.T, artifact, release string) *tools {
	t.Helper()
	const pom = "earlier/pom.xml"
	text, err := os.ReadFile(pom)
	if err != nil {
		t.Fatal(err)
	}
	dir := cached(t, fmt.Sprintf("%s-%s-%.6x", artifact, release, sha256.Sum256(text)), func(dir string) *exec.Cmd {
		return exec.Command("mvn", "-q", "-B", "-f", pom, "-Dartifact="+artifact, "-Drelease="+release,
			"dependency:copy-dependencies", "-DoutputDirectory="+dir, "-DincludeScope=runtime")
	})
	return &tools{t: t, classPath: filepath.Join(dir, "*")}
}

// newEarlierKafka prepares a broker of an earlier release, and starts its ZooKeeper.
func newEarlierKafka(t *testing.T, k *tools, properties ...string) *kafka {
	t.Helper()
	dir := t.TempDir()
	zooKeeper := testkit.FreeAddress(t)
	host, port, _ := net.SplitHostPort(zooKeeper)
	s := &kafka{tools: k, config: filepath.Join(dir, "server.properties"), logDir: filepath.Join(dir, "data"), bootstrap: testkit.FreeAddress(t)}
	zooConfig := filepath.Join(dir, "zoo.cfg")
	for path, text := range map[string]string{
		zooConfig: fmt.Sprintf("dataDir=%s/zookeeper\nclientPortAddress=%s\nclientPort=%s\nadmin.enableServer=false\nforceSync=no\n", dir, host, port),
		s.config: fmt.Sprintf("broker.id=1\nzookeeper.connect=%s\nzookeeper.connection.timeout.ms=120000\nzookeeper.session.timeout.ms=30000\n"+
			"listeners=PLAINTEXT://%s\nlog.dirs=%s\n%s%s", zooKeeper, s.bootstrap, s.logDir, oneNodeProperties, strings.Join(properties, "\n")),
	} {
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	server := exec.CommandContext(t.Context(), "java", k.options("org.apache.zookeeper.server.ZooKeeperServerMain", zooConfig)...)
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Wait() }) // The context has killed it.
	return s
}
