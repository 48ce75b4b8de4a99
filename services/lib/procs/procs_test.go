package procs

import (
	"runtime"
	"testing"
)

func TestGOMAXPROCSAroundATask(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	runtime.SetDefaultGOMAXPROCS()
	standard := runtime.GOMAXPROCS(0)
	defer setSingle(false)
	for _, c := range []struct {
		env    string
		single bool
		want   int
	}{{"", false, standard}, {"", true, 1}, {"many", false, standard}, {"7", false, 7}, {"7", true, 7}} {
		t.Setenv("GOMAXPROCS", c.env)
		setSingle(c.single)
		runtime.GOMAXPROCS(c.want + 3) // Stands for a CPU limit that has changed since.
		var during int
		WithExtra(func() { during = runtime.GOMAXPROCS(0) })
		if after := runtime.GOMAXPROCS(0); during != c.want+1 || after != c.want {
			t.Errorf("%+v: got %d during and %d after the task, want %d and %d", c, during, after, c.want+1, c.want)
		}
	}
}

func TestARunningTaskKeepsItsExtraThread(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	t.Setenv("GOMAXPROCS", "")
	defer setSingle(false)
	WithExtra(func() {
		setSingle(true)
		if got := runtime.GOMAXPROCS(0); got != 2 {
			t.Errorf("got GOMAXPROCS %d, want 2", got)
		}
	})
}
