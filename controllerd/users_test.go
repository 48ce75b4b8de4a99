package controllerd_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery.example/chancery.git/controllerd"
)

func TestNoClusterIsCreatedWithoutItsUsers(t *testing.T) {
	c := newCluster(t, 1)
	file := filepath.Join(t.TempDir(), "users")
	c.configs[0].Properties = map[string]string{"scram.bootstrap.users.file": file}
	write := func(text string) {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	// The second start finds the directory of the first, but still no cluster.
	for _, want := range []string{"does not exist", "has no user"} {
		s, err := controllerd.New(c.configs[0], controllerd.Deps{Registrar: c.local.Channel("controller-1"), Dialer: c.dialer, Logger: testLogger(t)})
		if err == nil {
			err = s.Start(t.Context())
			if err == nil {
				c.controllers[0] = s
			}
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Fatalf("got %v, want an error with %q", err, want)
		}
		write("# nobody\n")
	}
	for _, text := range []string{"SCRAM-SHA-512=[name=admin,password=secret]", ""} {
		write(text)
		c.startAll()
		c.stopAll()
	}
}

func TestALargeFileOfUsersIsRefused(t *testing.T) {
	c := newCluster(t, 1)
	large := filepath.Join(t.TempDir(), "log")
	if err := os.WriteFile(large, make([]byte, 17<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	c.configs[0].Properties = map[string]string{"scram.bootstrap.users.file": large}
	_, err := controllerd.New(c.configs[0], controllerd.Deps{Registrar: c.local.Channel("controller-1"), Dialer: c.dialer, Logger: testLogger(t)})
	if err == nil || !strings.Contains(err.Error(), "larger than 16 MiB") {
		t.Errorf("got %v, want the file refused for its size", err)
	}
}
