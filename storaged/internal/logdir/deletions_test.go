package logdir

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestTheCopyOfAMoveStaysWithoutItsSource(t *testing.T) {
	for hasSource, want := range map[bool]int{true: 0, false: 1} {
		from := t.TempDir()
		to := t.TempDir()
		replicas := []string{filepath.Join(to, "orders-0."+strings.Repeat("a", 32)+"-future"), filepath.Join(from, "orders-1")}
		if hasSource {
			replicas = append(replicas, filepath.Join(from, "orders-0"))
		}
		for _, dir := range replicas {
			if err := os.Mkdir(dir, 0o755); err != nil {
				t.Fatal(err)
			}
		}
		open(t, []string{from, to}).Strays()
		if got, _ := filepath.Glob(filepath.Join(to, "orders-0.*")); len(got) != want {
			t.Errorf("with a source: %t; got the copies %v, want %d", hasSource, got, want)
		}
	}
}
