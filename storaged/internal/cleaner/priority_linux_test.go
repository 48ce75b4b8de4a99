package cleaner

import (
	"runtime"
	"testing"
)

func TestGOMAXPROCSAfterAPass(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	runtime.SetDefaultGOMAXPROCS()
	for env, want := range map[string]int{"": runtime.GOMAXPROCS(0), "7": 7} {
		t.Setenv("GOMAXPROCS", env)
		runtime.GOMAXPROCS(want + 3) // Stands for a CPU limit that has changed since.
		var during int
		withExtraProc(func() { during = runtime.GOMAXPROCS(0) })
		if after := runtime.GOMAXPROCS(0); during != want+1 || after != want {
			t.Errorf("GOMAXPROCS=%q: %d during and %d after a pass, want %d and %d", env, during, after, want+1, want)
		}
	}
}
