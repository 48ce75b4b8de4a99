package docs_test

import (
	"path"
	"regexp"
	"strings"
	"testing"
)

func TestEveryDeletionNamesItsTests(t *testing.T) {
	const page = "docs/architecture/deletions.md"
	known := map[string]bool{}
	declaration := regexp.MustCompile(`\nfunc (Test\w+)\(`)
	for _, name := range files(t) {
		if !strings.HasSuffix(name, "_test.go") {
			continue
		}
		for _, m := range declaration.FindAllStringSubmatch(read(t, name), -1) {
			known["`"+path.Base(path.Dir(name))+"."+m[1]+"`"] = true
		}
	}
	rows := regexp.MustCompile("(?m)^\\| (.*?) \\|.*\\.go` \\|(.*)$").FindAllStringSubmatch(read(t, page), -1)
	if len(rows) == 0 {
		t.Fatalf("%s has no row that names a file, so nothing was checked", page)
	}
	for _, row := range rows {
		for test := range strings.SplitSeq(strings.Trim(row[2], " |"), ", ") {
			if !known[test] {
				t.Errorf("%s: the row %q names the test %q; want one that exists, as `folder.TestName`", page, row[1], test)
			}
		}
	}
}
