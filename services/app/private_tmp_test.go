package app

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/cluster/config"
)

func TestNoNewDataDirectoryIsInAPrivateTmp(t *testing.T) {
	used, err := os.MkdirTemp("/tmp", "chancery-used") // TMPDIR may lead elsewhere.
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(used)
	if err := os.WriteFile(filepath.Join(used, "meta.properties"), []byte("cluster.id=ours\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	const store = "remote.log.storage.manager.class.name=dir rsm.config.dir.path="
	for _, c := range []struct {
		target       Target
		lines, erase string
	}{
		{Storaged, "log.dirs=/mnt/a,/tmp/kafka-logs", "/tmp/kafka-logs"},
		{Storaged, "log.dirs=/var/lib/../tmp", "/var/lib/../tmp"},
		{Storaged, "log.dirs=/tmpfs/a,/var/lib/tmp metadata.log.dir=/tmp/unused", ""},
		{Storaged, "log.dirs=" + used, ""},
		{Controllerd, "metadata.log.dir=/var/tmp/metadata", "/var/tmp/metadata"},
		{All, "log.dirs=/mnt/a metadata.log.dir=/tmp/metadata", "/tmp/metadata"},
		{Tiering, store + "/tmp/no-such-store", "/tmp/no-such-store"},
		{Tiering, store + used, ""},
		{Gateway, "log.dirs=/tmp/kafka-logs", ""},
	} {
		s, err := config.Load("", strings.Fields(c.lines))
		if err != nil {
			t.Fatal(err)
		}
		err = checkLastingDirs(c.target, s)
		if (err != nil) != (c.erase != "") || err != nil && !strings.Contains(err.Error(), "would erase "+c.erase+" ") {
			t.Errorf("%s with %s: got %v, want a refusal of %q", c.target, c.lines, err, c.erase)
		}
	}
	s, _ := config.Load("", []string{"node.id=1", "grpc.listeners=localhost:1", "metadata.log.dir=" + used + "/new"})
	if _, err := New(Options{Target: Controllerd, Settings: s, PrivateTmp: true}); !strings.Contains(fmt.Sprint(err), "PrivateTmp") {
		t.Errorf("got %v at a start, want the refusal", err)
	}
}
