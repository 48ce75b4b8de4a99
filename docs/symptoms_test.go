package docs_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"chancery.example/chancery.git/docs"
	"chancery.example/chancery.git/services/admin/diagnose"
	"chancery.example/chancery.git/services/kafka/errcode"
)

func TestEveryAlertLeadsToItsRunbook(t *testing.T) {
	rules := read(t, "deploy/helm/chancery/files/alerts.yaml")
	alerts := regexp.MustCompile(`(?s)- alert: (\w+).*?runbook: "([^"]+)"`).FindAllStringSubmatch(rules, -1)
	if want := strings.Count(rules, "- alert:"); len(alerts) != want || want == 0 {
		t.Fatalf("got %d alerts with a runbook, want %d and at least one", len(alerts), want)
	}
	for _, alert := range alerts {
		want, _ := docs.Find(alert[2])
		for _, name := range []string{alert[1], strings.TrimPrefix(alert[1], "Chancery")} {
			if got, ok := docs.RunbookOf(name); !ok || got.Name != want.Name {
				t.Errorf("%s: got the page %q, want %s", name, got.Name, alert[2])
			}
		}
	}
}

// checks returns the values that the rules of diagnose give to a finding's field Check.
func checks(t *testing.T) (names []string) {
	t.Helper()
	for _, name := range files(t) {
		if path.Dir(name) != "services/admin/diagnose" || path.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, read(t, name), parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for node := range ast.Preorder(file) {
			switch n := node.(type) {
			case *ast.KeyValueExpr:
				if key, ok := n.Key.(*ast.Ident); ok && key.Name == "Check" {
					names = append(names, literal(n.Value))
				}
			case *ast.AssignStmt:
				for i, left := range n.Lhs {
					if field, ok := left.(*ast.SelectorExpr); ok && field.Sel.Name == "Check" {
						names = append(names, literal(n.Rhs[i]))
					}
				}
			}
		}
	}
	return names
}

func TestEveryFindingLeadsToARunbook(t *testing.T) {
	names := checks(t)
	if len(names) == 0 {
		t.Fatal("found no finding, so nothing was checked")
	}
	for _, name := range names {
		if _, ok := docs.RunbookOf(name); !ok {
			t.Errorf("got no runbook for the finding %q, want a string literal that diagnose.ChecksByRunbook lists; then run make docs", name)
		}
	}
	for page, listed := range diagnose.ChecksByRunbook {
		for _, name := range listed {
			if !slices.Contains(names, name) {
				t.Errorf("got the check %q under %s, want only those that a rule reports", name, page)
			}
		}
	}
}

func TestRunbookOf(t *testing.T) {
	for symptom, want := range map[string]string{
		"under-replicated": "lagging-replica", "disk-low": "disk-full", "chancerydiskfull": "disk-full", "ChanceryDown": "operations",
		"": "", "alert": "", "check": "", "disk": "", "Chancery": "",
	} {
		if got, ok := docs.RunbookOf(symptom); got.Name != want || ok != (want != "") {
			t.Errorf("%q: got %q and %v, want %q", symptom, got.Name, ok, want)
		}
	}
}

func TestEveryListedErrorIsKafkasAndHasOneSection(t *testing.T) {
	known := map[string]bool{}
	for code := errcode.UnknownServerError; code <= errcode.ControllerIdNotRegistered; code++ {
		known[code.Name()] = true
	}
	headings := regexp.MustCompile(`(?m)^## (.*)$`).FindAllStringSubmatch(read(t, "docs/reference/errors.md"), -1)
	if len(headings) == 0 {
		t.Fatal("found no error, so nothing was checked")
	}
	for _, heading := range headings {
		for name := range strings.SplitSeq(heading[1], ", ") {
			if !known[name] {
				t.Errorf("got %q in a heading, want the name of one of Kafka's errors", name)
			}
			if got, _ := docs.CausesOf(name); got.Title != heading[1] || strings.Contains(got.Markdown, "\n#") {
				t.Errorf("%s: got %q, want only the section %q", name, got.Markdown, heading[1])
			}
		}
	}
}
