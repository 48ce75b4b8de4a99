package promises

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/testkit"
)

type release struct {
	// version has two numbers, such as 1.0.
	version          string
	revision, binary string
}

// releases returns those in CHANCERY_COMPARE_WITH, a list like PATH of binaries that are called chancery-REVISION.
func releases(t *testing.T) (all []release) {
	for _, binary := range filepath.SplitList(os.Getenv("CHANCERY_COMPARE_WITH")) {
		all = append(all, release{
			version:  regexp.MustCompile(`\d+\.\d+`).FindString(run(t, binary, "version")),
			revision: strings.TrimPrefix(filepath.Base(binary), "chancery-"),
			binary:   binary,
		})
	}
	if len(all) == 0 {
		t.Skip("run make test-promises")
	}
	return all
}

func (r release) isLast(t *testing.T) bool {
	return regexp.MustCompile(`(?m)^LAST_RELEASE +:= ` + r.revision).MatchString(read(t, testkit.Root(t), "Makefile"))
}

// unpack returns a directory with the release's source.
func (r release) unpack(t *testing.T) string {
	dir := t.TempDir()
	archive := filepath.Join(dir, "source.tar")
	run(t, "git", "-C", testkit.Root(t), "archive", "-o", archive, r.revision)
	run(t, "tar", "-xf", archive, "-C", dir)
	return dir
}

func run(t *testing.T, program string, args ...string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), program, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %q: %v\n%s", program, args, err, out)
	}
	return string(out)
}

func read(t *testing.T, path ...string) string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(path...))
	testkit.Must(t, err)
	return string(data)
}
