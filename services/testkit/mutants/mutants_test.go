package mutants

import (
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"text/tabwriter"
)

var enabled = flag.Bool("mutate", false, "build and test the mutants")

const (
	root        = "../../.."
	lifetimeDir = "services/e2e/lifetime"
)

// apply returns the mutated text of the file.
func (m mutant) apply(t *testing.T) string {
	source, err := os.ReadFile(filepath.Join(root, m.file))
	must(t, err)
	if n := strings.Count(string(source), m.old); n != 1 {
		t.Fatalf("%s has %q %d times, want once; adapt the mutant in table_test.go", m.file, m.old, n)
	}
	return strings.Replace(string(source), m.old, m.new, 1)
}

// overlay returns the flag with which the go command builds the mutant.
func (m mutant) overlay(t *testing.T) string {
	dir := t.TempDir()
	mutated := filepath.Join(dir, filepath.Base(m.file))
	must(t, os.WriteFile(mutated, []byte(m.apply(t)), 0o644))
	text, err := json.Marshal(map[string]map[string]string{"Replace": {m.file: mutated}})
	must(t, err)
	path := filepath.Join(dir, "overlay.json")
	must(t, os.WriteFile(path, text, 0o644))
	return "-overlay=" + path
}

func TestEachMutantApplies(t *testing.T) {
	for _, m := range mutants() {
		t.Run(m.name, func(t *testing.T) {
			m.apply(t)
			for _, s := range m.tests {
				_, err := os.Stat(filepath.Join(root, s.dir))
				must(t, err)
			}
		})
	}
}

func TestMutants(t *testing.T) {
	if !*enabled {
		t.Skip("run make mutants")
	}
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "MUTANT\tCAUGHT BY")
	passedLives := map[life]bool{}
	var names []string
	anyChosen := false
	for _, m := range mutants() {
		names = append(names, m.name)
		t.Run(m.name, func(t *testing.T) {
			anyChosen = true
			defer func() {
				if t.Failed() {
					fmt.Fprintf(table, "%s\tNOT CAUGHT, see above\n", m.name)
				}
			}()
			overlay := m.overlay(t)
			fmt.Fprintf(table, "%s\t%s\n", m.name, catch(t, m.tests, overlay))
			if m.life.steps == "" || testing.Short() {
				return
			}
			if !passedLives[m.life] {
				mustPass(t, m.life.play(t))
				passedLives[m.life] = true
			}
			played := m.life.play(t, overlay)
			if played.passed || !strings.Contains(played.output, m.life.rule) {
				t.Fatalf("want the life %s to fail because %s, got:\n%s", m.life.steps, m.life.rule, played.output)
			}
			fmt.Fprintf(table, "\tand the life %s: %s\n", m.life.steps, m.life.rule)
		})
	}
	if !anyChosen {
		t.Fatalf("MUTANT matches none of %s", strings.Join(names, ", "))
	}
	must(t, table.Flush())
}

// expectingFailure keeps property tests from shrinking a failure, and from saving it among the sources.
var expectingFailure = []string{"RAPID_SHRINKTIME=0s", "RAPID_NOFAILFILE=true"}

var failedTest = regexp.MustCompile(`(?m)^--- FAIL: (\w+)`)

// catch returns the first test that fails with an overlay, after seeing it pass without.
func catch(t *testing.T, tests []selection, overlay string) string {
	for _, s := range tests {
		mutated := runGo(t, expectingFailure, "test", overlay, "-failfast", "-run="+cmp.Or(s.pattern, "."), "./"+s.dir)
		if mutated.passed {
			continue
		}
		match := failedTest.FindStringSubmatch(mutated.output)
		if match == nil {
			t.Fatalf("%s does not compile or has crashed, which is no catch:\n%s", s.dir, mutated.output)
		}
		name := match[1]
		mustPass(t, runGo(t, nil, "test", "-run=^"+name+"$", "./"+s.dir))
		t.Log("caught by", name)
		return s.dir + " " + name
	}
	t.Fatalf("it survives %v; add a test", tests)
	return ""
}

// play plays the life on a binary that is built with some flags.
func (l life) play(t *testing.T, buildFlags ...string) result {
	dir := t.TempDir()
	binary := filepath.Join(dir, "chancery")
	build := append([]string{"build", "-ldflags=-w", "-o", binary}, buildFlags...)
	built := runGo(t, nil, append(build, "./services/cmd/chancery")...)
	if !built.passed {
		t.Fatalf("the binary does not compile:\n%s", built.output)
	}
	return runGo(t, []string{"CHANCERY_BINARY=" + binary}, "test", "-count=1", "-timeout=0", "-run=^TestLifetime$", "./"+lifetimeDir,
		"-args", "-steps", filepath.Join("testdata", l.steps), "-failures", dir)
}

type result struct {
	output string
	passed bool
}

func runGo(t *testing.T, env []string, args ...string) result {
	cmd := exec.CommandContext(t.Context(), "go", args...)
	cmd.Dir = root
	cmd.Env = append(cmd.Environ(), env...)
	output, err := cmd.CombinedOutput()
	if !errors.As(err, new(*exec.ExitError)) {
		must(t, err)
	}
	return result{string(output), err == nil}
}

func mustPass(t *testing.T, unmutated result) {
	t.Helper()
	if !unmutated.passed {
		t.Fatalf("the test fails without the mutant too:\n%s", unmutated.output)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
