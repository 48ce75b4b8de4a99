package promises

import (
	"go/ast"
	"go/parser"
	"go/token"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/testkit"
)

var (
	routePattern  = regexp.MustCompile(`^([A-Z]+ /|/debug/)\S*$`)
	routeVariable = regexp.MustCompile(`\{\w+\}`)
)

// adminRoutes returns the patterns in the files that add routes to the admin port, such as "GET /api/v1/groups/x/lag".
func adminRoutes(t *testing.T, source string) (routes []string) {
	known := constants{}
	for _, file := range parseFilesWith(t, source, `= .*"([A-Z]+ )?/`) {
		known.add(file)
	}
	const addsRoutes = `adminport\.(Probe|Observe|Inspect|Operate)|^package adminport$`
	for _, file := range parseFilesWith(t, source, addsRoutes) {
		ast.Inspect(file, func(node ast.Node) bool {
			text := known.evaluate(file.Name.Name, node)
			if routePattern.MatchString(text) {
				routes = append(routes, routeVariable.ReplaceAllString(text, "x"))
				return false
			}
			if text == "GET " || text == "POST " {
				t.Errorf("package %s has an admin route whose path is no constant that this test finds", file.Name)
			}
			return true
		})
	}
	return routes
}

// parseFilesWith returns the product's files in which a line matches a regular expression.
func parseFilesWith(t *testing.T, source, expression string) (files []*ast.File) {
	paths := run(t, "git", "-C", source, "grep", "--no-index", "--exclude-standard", "-lE", expression, "--", "*.go", ":!*_test.go")
	for path := range strings.FieldsSeq(paths) {
		file, err := parser.ParseFile(token.NewFileSet(), path, read(t, source, path), parser.SkipObjectResolution)
		testkit.Must(t, err)
		files = append(files, file)
	}
	return files
}

// constants has the definition of each PACKAGE.NAME.
type constants map[string]ast.Expr

func (c constants) add(file *ast.File) {
	for _, declaration := range file.Decls {
		group, ok := declaration.(*ast.GenDecl)
		if !ok || group.Tok != token.CONST {
			continue
		}
		for _, spec := range group.Specs {
			line := spec.(*ast.ValueSpec)
			for i, value := range line.Values {
				c[file.Name.Name+"."+line.Names[i].Name] = value
			}
		}
	}
}

// evaluate returns the text of a sum of literals and constants in a package. Anything else is empty.
func (c constants) evaluate(pkg string, node ast.Node) string {
	switch n := node.(type) {
	case *ast.BasicLit:
		return strings.Trim(n.Value, `"`)
	case *ast.BinaryExpr:
		return c.evaluate(pkg, n.X) + c.evaluate(pkg, n.Y)
	case *ast.Ident:
		return c.evaluate(pkg, c[pkg+"."+n.Name])
	case *ast.SelectorExpr:
		if imported, ok := n.X.(*ast.Ident); ok {
			return c.evaluate(imported.Name, n.Sel)
		}
	}
	return ""
}

// checkRoutesAreServed notices a route that is in the source, but is not wired. It calls no handler, since no route is for OPTIONS.
func (c *cluster) checkRoutesAreServed(t *testing.T) {
	for _, route := range adminRoutes(t, testkit.Root(t)) {
		method, path, hasMethod := strings.Cut(route, " ")
		if !hasMethod {
			continue
		}
		req, err := http.NewRequestWithContext(t.Context(), http.MethodOptions, "http://"+c.places["ADMIN"]+path, http.NoBody)
		testkit.Must(t, err)
		resp, err := http.DefaultClient.Do(req)
		testkit.Must(t, err)
		resp.Body.Close()
		if allowed := resp.Header.Get("Allow"); !strings.Contains(allowed, method) {
			t.Errorf("the admin port allows %q for %s, want %s", allowed, path, method)
		}
	}
}
