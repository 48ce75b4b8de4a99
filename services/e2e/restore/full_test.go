package restore

import (
	"strings"
	"testing"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

func (s *site) awaitFinding(text string, want bool) {
	s.t.Helper()
	wait.For(s.t, "diagnose to change its mind about: "+text, func() bool {
		out, _ := s.try("diagnose")
		return strings.Contains(out, text) == want
	})
}

func TestAFullStoreCanBeEmptied(t *testing.T) {
	slots.Parallel(t)
	b := newBucket(t)
	s, d, p := b.replicated(testkit.PlaygroundOptions{Tiering: 2}, "recovery.points.retention.ms=86400000")
	var names, admins []string
	for _, process := range p.Processes() {
		if process.Service == "tiering" {
			names = append(names, process.Name)
			admins = append(admins, process.Addresses["admin"])
		}
	}
	unblock := func(flags ...string) []string {
		return append([]string{"tiering", "unblock", "--admin", strings.Join(admins, ",")}, flags...)
	}
	s.create("clicks", 1, tiered...)
	s.create("orders", 1)
	s.write("clicks", "a=1")
	s.write("orders", "b=2")
	s.awaitRemote("clicks")
	s.awaitPoint()
	s.refuses(unblock("--discard-recovery-points", "--execute"), "does not refuse new ones")

	d.full.Store(true)
	s.awaitFinding("The object store is full", true)
	for _, name := range names {
		p.Stop(name)
		p.Restart(name)
	}
	s.run("topics", "delete", "clicks")
	s.awaitFinding("since a restart", true)
	s.awaitFinding("The last recovery point keeps", true)
	wait.Until(t, "the instances to load their shards", func() error {
		_, err := s.try(unblock("--discard-recovery-points")...)
		return err
	})
	if len(b.objects("v1/")) == 0 || len(b.objects("/points/")) == 0 {
		t.Fatal("segments or points are gone before the operator has agreed")
	}

	// The command releases only what is marked by then, and only in the shards that stay where they are.
	wait.For(t, "the segments to go", func() bool {
		s.try(unblock("--discard-recovery-points", "--execute")...)
		return len(b.objects("v1/")) == 0
	})
	if left := append(b.objects("/points/"), b.objects("/packs/")...); len(left) > 0 {
		t.Errorf("got %v, want nothing left of the points", left)
	}

	d.full.Store(false)
	s.awaitPoint()
	s.run("topics", "delete", "orders")
	s.run("topics", "restore", "orders", "--execute")
	s.has("orders", "0:b=2")
	s.awaitFinding("The object store is full", false)
}
