package need_test

import (
	"errors"
	"testing"

	"chancery.example/chancery.git/services/testkit/need"
)

type recorder struct {
	testing.TB
	outcome string
}

func (r *recorder) Fatalf(string, ...any) { r.outcome = "failed" }
func (r *recorder) Skipf(string, ...any)  { r.outcome = "skipped" }

func TestMet(t *testing.T) {
	missing := errors.New("not installed")
	for _, c := range []struct {
		ci   string
		err  error
		want string
	}{{"", nil, "ran"}, {"true", nil, "ran"}, {"", missing, "skipped"}, {"true", missing, "failed"}} {
		t.Setenv("CI", c.ci)
		r := &recorder{TB: t, outcome: "ran"}
		need.Met(r, "a tool", c.err)
		if r.outcome != c.want {
			t.Errorf("with CI=%q and the error %v the test %s, want it %s", c.ci, c.err, r.outcome, c.want)
		}
	}
}
