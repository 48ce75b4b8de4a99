package certs

import (
	"slices"
	"testing"
)

func TestRenewalKeepsHostNames(t *testing.T) {
	dir := Dir(t.TempDir())
	first := []string{"kafka.test", "10.0.0.1"}
	other := []string{"other.test"}
	for _, step := range []struct{ given, want []string }{{first, first}, {nil, first}, {other, other}} {
		if err := dir.Issue(Options{Hosts: step.given}); err != nil {
			t.Fatal(err)
		}
		if got, err := dir.hosts(); err != nil || !slices.Equal(got, step.want) {
			t.Errorf("with the hosts %v: got %v and %v, want %v", step.given, got, err, step.want)
		}
	}
}
