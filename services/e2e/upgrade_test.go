package e2e_test

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"chancery.example/chancery.git/services/testkit"
)

// TestUpgrade starts a cluster of the last release, replaces its processes one by one under load, in an order that
// CHANCERY_E2E_SEED chooses, and then rolls them back.
func TestUpgrade(t *testing.T) {
	released := os.Getenv("CHANCERY_RELEASED_BINARY")
	if released == "" {
		t.Skip("set CHANCERY_RELEASED_BINARY to a build of the last release")
	}
	t.Parallel()
	// A playground starts each process from its own path, so replacing that file changes what a restart runs.
	binary := filepath.Join(t.TempDir(), "chancery")
	install := func(from string) {
		program, err := os.ReadFile(from)
		if err == nil {
			err = os.WriteFile(binary+".new", program, 0o700)
		}
		if err == nil {
			err = os.Rename(binary+".new", binary)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	install(released)
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{Binary: binary, Tiering: 1})
	l := startLoad(t, p, "upgraded")
	random, processes := rand.New(rand.NewPCG(uint64(number(t, "CHANCERY_E2E_SEED", 1)), 0)), p.StatusJSON()
	for _, build := range []string{testkit.Binary(t), released} {
		install(build)
		for _, i := range random.Perm(len(processes)) {
			name := processes[i].Name
			p.Stop(name)
			p.Restart(name)
			awaitInSync(t, l.adm, l.topic)
			l.awaitProgress("the replacement of " + name)
		}
	}
	l.finish(p.Bootstrap)
}
