package app_test

import (
	"go/ast"
	"go/build/constraint"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// ciBudget is the CPU time in seconds that two cores give in 45 minutes, less their waits.
const ciBudget = 4600

// stepRows returns the columns of each row in .ci/steps: step, lane, budget, subjects and reads.
func stepRows(t *testing.T) (rows [][]string) {
	for line := range strings.Lines(readFile(t, ".ci/steps")) {
		if !strings.HasPrefix(line, "#") {
			rows = append(rows, strings.Fields(line))
		}
	}
	return rows
}

func readFile(t *testing.T, name string) string {
	text, err := os.ReadFile(filepath.Join(root, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestTheStepsKeepTheBudgetAndHaveKnownSubjects(t *testing.T) {
	sum := 0
	for _, row := range stepRows(t) {
		budget, err := strconv.Atoi(row[2])
		if isInCI := row[1] != "-"; isInCI != (err == nil) {
			t.Errorf("%s has the lane %q and the budget %q, want both or neither", row[0], row[1], row[2])
		}
		sum += budget
		for subject := range strings.SplitSeq(row[3], ",") {
			if subject != "-" && !strings.Contains(readFile(t, "CONTRIBUTING.md"), "| `"+subject+"` |") {
				t.Errorf("CONTRIBUTING.md does not say which change needs the subject %s", subject)
			}
		}
	}
	if sum > ciBudget {
		t.Errorf("the budgets add up to %d s, want at most %d", sum, ciBudget)
	}
}

// goTest is one command line of go test.
type goTest struct {
	words, tags []string
	// run and skip match the names of tests. skip may be nil.
	run, skip *regexp.Regexp
}

func parseGoTest(line string) goTest {
	words := strings.Fields(strings.ReplaceAll(line, module+"/", "./"))
	flag := func(name string) string {
		if i := slices.Index(words, name); i >= 0 {
			return strings.Trim(words[i+1], "'")
		}
		return ""
	}
	run, _, _ := strings.Cut(flag("-run"), "/") // The rest selects subtests.
	c := goTest{words: words, tags: append(strings.Split(flag("-tags"), ","), "linux", "unix", "cgo"), run: regexp.MustCompile(run)}
	if skip := flag("-skip"); skip != "" {
		c.skip = regexp.MustCompile(skip)
	}
	return c
}

// testCommands returns the command lines of go test that some targets of make would run.
func testCommands(t *testing.T, targets []string) (commands []goTest) {
	// Go's cache of results does not see what make reads.
	makefiles, _ := filepath.Glob(root + "/.ci/*.mk") // The pattern is valid.
	for _, name := range append(makefiles, root+"/Makefile") {
		readFile(t, strings.TrimPrefix(name, root))
	}
	cmd := exec.CommandContext(t.Context(), "make", append([]string{"--dry-run", "GO_TEST=go test"}, targets...)...)
	cmd.Dir = root
	cmd.Env = append(os.Environ(), "MAKEFLAGS=")
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("make: %v\n%s", err, out)
	}
	for _, line := range regexp.MustCompile(`go test [^;&\n]*`).FindAllString(strings.ReplaceAll(string(out), "\\\n", " "), -1) {
		commands = append(commands, parseGoTest(line))
	}
	return commands
}

func (c goTest) runs(s source, test string) bool {
	if !slices.Contains(c.words, "./"+s.dir) || !c.run.MatchString(test) || c.skip != nil && c.skip.MatchString(test) {
		return false
	}
	for _, group := range s.ast.Comments {
		if needs, err := constraint.Parse(group.List[0].Text); err == nil {
			return needs.Eval(func(tag string) bool { return slices.Contains(c.tags, tag) })
		}
	}
	return true
}

// A test that CI leaves out must run in the release check. A new build tag, folder or name could otherwise fall between the steps.
func TestEveryTestIsInAStepNoRace(t *testing.T) {
	targets := []string{"pictures"} // Its tests draw the manual's pictures, and check nothing.
	for _, row := range stepRows(t) {
		targets = append(targets, row[0])
	}
	commands := testCommands(t, targets)
	for _, s := range sources(t) {
		if !s.test || within(s.dir, []string{"deploy/dist"}) { // That is a module of its own, which test-deploy tests whole.
			continue
		}
		for _, declaration := range s.ast.Decls {
			f, isFunc := declaration.(*ast.FuncDecl)
			if !isFunc || f.Recv != nil || !strings.HasPrefix(f.Name.Name, "Test") || f.Name.Name == "TestMain" {
				continue
			}
			if !slices.ContainsFunc(commands, func(c goTest) bool { return c.runs(s, f.Name.Name) }) {
				t.Errorf("%s: no step in .ci/steps runs %s", s.at(f.Pos()), f.Name.Name)
			}
		}
	}
}
