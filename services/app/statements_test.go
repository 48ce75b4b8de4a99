package app_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"slices"
	"strings"
	"testing"
)

// crowded returns the statements that do several things on one line, each with the remedy.
func crowded(code ast.Node) map[ast.Node]string {
	found := map[ast.Node]string{}
	for node := range ast.Preorder(code) {
		if header := headerOf(node); header != nil && !declares(header) {
			found[header] = "this header declares nothing: put its statement on the line before"
		}
		for _, statement := range statementsOf(node) {
			if a, ok := statement.(*ast.AssignStmt); ok && len(a.Rhs) > 1 && !needsOldValues(a) {
				found[a] = "these assignments are independent: give each a line"
			}
		}
	}
	return found
}

func headerOf(node ast.Node) ast.Stmt {
	switch n := node.(type) {
	case *ast.IfStmt:
		return n.Init
	case *ast.SwitchStmt:
		return n.Init
	case *ast.TypeSwitchStmt:
		return n.Init
	}
	return nil
}

func declares(statement ast.Stmt) bool {
	a, ok := statement.(*ast.AssignStmt)
	return ok && a.Tok == token.DEFINE
}

func statementsOf(node ast.Node) []ast.Stmt {
	switch n := node.(type) {
	case *ast.BlockStmt:
		return n.List
	case *ast.CaseClause:
		return n.Body
	case *ast.CommClause:
		return n.Body
	}
	return nil
}

// needsOldValues reports whether a later part of an assignment may read what an earlier one changes, as in a swap.
func needsOldValues(a *ast.AssignStmt) bool {
	for i, target := range a.Lhs {
		written := types.ExprString(target)
		changed := strings.TrimLeft(written, "*(&")
		if end := strings.IndexAny(changed, "[()"); end >= 0 {
			changed = changed[:end]
		}
		var read []string
		for later := i + 1; later < len(a.Rhs); later++ {
			read = append(read, namesIn(a.Rhs[later])...)
			if changed == written {
				read = append(read, namesIn(a.Lhs[later])...)
			}
		}
		overlaps := func(name string) bool {
			return strings.HasPrefix(name+".", changed+".") || strings.HasPrefix(changed, name+".")
		}
		if changed != "_" && slices.ContainsFunc(read, overlaps) {
			return true
		}
	}
	return false
}

// namesIn returns the variables and fields that an expression mentions, such as s.queue. A method counts as its receiver.
func namesIn(e ast.Expr) (names []string) {
	ast.Inspect(e, func(node ast.Node) bool {
		switch n := node.(type) {
		case *ast.Ident:
			names = append(names, n.Name)
		case *ast.SelectorExpr:
			if name := types.ExprString(n); strings.ContainsAny(name, "[({") {
				names = append(names, namesIn(n.X)...)
			} else {
				names = append(names, name)
			}
			return false
		case *ast.CallExpr:
			if method, ok := n.Fun.(*ast.SelectorExpr); ok {
				names = append(names, namesIn(method.X)...)
			}
		}
		return true
	})
	return names
}

func TestALineDoesOneThingNoRace(t *testing.T) {
	for _, s := range sources(t) {
		if ast.IsGenerated(s.ast) {
			continue
		}
		for statement, remedy := range crowded(s.ast) {
			t.Errorf("%s: %s", s.at(statement.Pos()), remedy)
		}
	}
}

func TestCrowdedLinesAreFound(t *testing.T) {
	for code, want := range map[string]int{
		`a, b := 1, 2`:                                1,
		`s.a, s.b = t.b, s.c`:                         1,
		`m[a], m[b] = 1, 2`:                           1,
		`switch cancel(); {}`:                         1,
		`if err = f(); err != nil {}`:                 1,
		`if a {} else if n++; n > 1 {}`:               1,
		`switch { case a: b, c = 1, 2 }`:              1,
		`if err := f(); err != nil {}`:                0,
		`if got, want := f(), 1; got > want {}`:       0,
		`for i, j := 0, 9; i < j; i, j = i+1, j-1 {}`: 0,
		`a, err := f()`:                               0,
		`a, b = b, a`:                                 0,
		`q[0], q = nil, q[1:]`:                        0,
		`s.a, s.b = 1, s.sum()`:                       0,
		`i, q[i] = 1, 2`:                              0,
	} {
		function, err := parser.ParseExpr("func() { " + code + " }")
		if err != nil {
			t.Fatal(err)
		}
		if got := len(crowded(function)); got != want {
			t.Errorf("%s: found %d statements, want %d", code, got, want)
		}
	}
}
