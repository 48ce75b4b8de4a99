package browse

import (
	"strings"

	"cel.dev/cel-go/common/ast"
)

// selectedMembers returns the members that an expression selects from a variable by name, such as amount in record.value.amount. It returns
// nil if the expression also uses the variable in another way, and so may see any member.
func selectedMembers(root ast.NavigableExpr, variable string) map[string]bool {
	members := map[string]bool{}
	for _, use := range ast.MatchDescendants(root, ast.KindMatcher(ast.IdentKind)) {
		if strings.TrimPrefix(use.AsIdent(), ".") != variable {
			continue
		}
		parent, ok := use.Parent()
		if !ok || parent.Kind() != ast.SelectKind {
			return nil
		}
		members[parent.AsSelect().FieldName()] = true
	}
	return members
}
