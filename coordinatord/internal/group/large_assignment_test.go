package group

import (
	"strings"
	"testing"

	"chancery.example/chancery.git/services/kafka/errcode"
)

func TestAnAssignmentThatIsTooLargeIsReported(t *testing.T) {
	w := newWorld(t)
	c := w.client("g").alone("small")
	all := func(string) bool { return true }
	assign := func(outcome func()) int {
		c.sendJoin()
		c.joined()
		w.Manual = true
		c.sendSync(map[string]string{c.id: strings.Repeat("x", 2<<20)})
		outcome()
		w.Manual = false
		return reply[[]Positions](w, w.Do(&ListPositions{SelectsGroup: all, SelectsTopic: all}))[0].RefusedAssignmentBytes
	}
	if got := assign(func() { w.Fail(errcode.UnknownServerError) }); got < 2<<20 {
		t.Errorf("got %d refused bytes, want at least the assignment's", got)
	}
	if got := assign(w.Commit); got != 0 {
		t.Errorf("got %d refused bytes after the log has taken the assignment, want 0", got)
	}
}
