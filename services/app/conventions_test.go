package app_test

import (
	"go/ast"
	"testing"
)

// endToEnd are the folders whose tests run real clients against whole clusters.
var endToEnd = []string{"services/e2e", "services/bench"}

// selector returns "x.Name" for such an expression, and otherwise nothing.
func selector(n ast.Node) string {
	if s, ok := n.(*ast.SelectorExpr); ok {
		if x, ok := s.X.(*ast.Ident); ok {
			return x.Name + "." + s.Sel.Name
		}
	}
	return ""
}

// The end-to-end tests are left out: their clients' libraries keep goroutines, and the rehearsal watches the processes.
func TestPackagesWithGoroutinesCheckForLeaksNoRace(t *testing.T) {
	starts := map[string]bool{}
	tested := map[string]bool{}
	checks := map[string]bool{}
	for _, s := range sources(t) {
		tested[s.dir] = tested[s.dir] || s.test
		ast.Inspect(s.ast, func(n ast.Node) bool {
			_, isGo := n.(*ast.GoStmt)
			call, isSelector := n.(*ast.SelectorExpr)
			starts[s.dir] = starts[s.dir] || !s.test && (isGo || isSelector && call.Sel.Name == "Go")
			checks[s.dir] = checks[s.dir] || selector(n) == "goleak.VerifyTestMain"
			return true
		})
	}
	for dir := range starts {
		if starts[dir] && tested[dir] && !checks[dir] && !within(dir, endToEnd) {
			t.Errorf("%s starts goroutines, but its tests have no TestMain with goleak.VerifyTestMain", dir)
		}
	}
}

// End-to-end tests may let real time pass, to pace a load or to let a token expire.
func TestSleepsAreInFakeTimeNoRace(t *testing.T) {
	fakeTime := map[string]bool{}
	var sleeps []func()
	for _, s := range sources(t) {
		ast.Inspect(s.ast, func(n ast.Node) bool {
			fakeTime[s.dir] = fakeTime[s.dir] || selector(n) == "synctest.Test"
			if selector(n) == "time.Sleep" && s.test && !within(s.dir, endToEnd) {
				sleeps = append(sleeps, func() {
					if !fakeTime[s.dir] {
						t.Errorf("%s sleeps in real time; wait for a state with services/testkit/wait", s.at(n.Pos()))
					}
				})
			}
			return true
		})
	}
	for _, check := range sleeps {
		check()
	}
}

// In CI's queue, a test that only calls t.Parallel would start at once, beside all others.
func TestEndToEndTestsWaitForSlotsNoRace(t *testing.T) {
	for _, s := range sources(t) {
		if !within(s.dir, endToEnd) {
			continue
		}
		ast.Inspect(s.ast, func(n ast.Node) bool {
			if selector(n) == "t.Parallel" {
				t.Errorf("%s calls t.Parallel; use slots.Parallel(t)", s.at(n.Pos()))
			}
			return true
		})
	}
}
