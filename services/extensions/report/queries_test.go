package report

import (
	"go/ast"
	"go/parser"
	"go/token"
	"reflect"
	"strings"
	"testing"
)

// confined fills each name of a query with "a", and returns what Confine makes of it.
func confined[Q Querier]() Querier {
	var q Q
	v := reflect.ValueOf(&q).Elem()
	for name, value := range map[string]any{"Groups": []string{"a"}, "Topics": []string{"a"}, "User": "a"} {
		if field := v.FieldByName(name); field.IsValid() {
			field.Set(reflect.ValueOf(value))
		}
	}
	return Confine(q, "_acme0000-")
}

func TestConfine(t *testing.T) {
	const prefix = "_acme0000-"
	tested := map[string]bool{}
	for _, q := range []Querier{
		confined[Query](), confined[TopicsQuery](), confined[ThroughputQuery](), confined[ContentsQuery](),
		confined[LagQuery](), confined[GroupQuery](), confined[ClientsQuery](), confined[ThrottlesQuery](),
		confined[UserQuery](), confined[QuotaHistoryQuery](), confined[HistoryQuery](), confined[SettingsQuery](),
		confined[BalancerQuery](), confined[TenantQuery](), confined[UsageQuery](), confined[BillQuery](),
		confined[ViolationsQuery](), confined[LinkQuery](), confined[ProposedLinkQuery](), confined[MirrorsQuery](),
		confined[MirroredTenantsQuery](), confined[ComparisonQuery](), confined[TenantCopiesQuery](), confined[RestoreQuery](),
		confined[CollisionsQuery](),
	} {
		v := reflect.ValueOf(q)
		tested[v.Type().Name()] = true
		for name, want := range map[string]any{"Groups": []string{prefix + "a"}, "Topics": []string{prefix + "a"}, "User": prefix + "a"} {
			if field := v.FieldByName(name); field.IsValid() && !reflect.DeepEqual(field.Interface(), want) {
				t.Errorf("%T: got %s %v, want %v", q, name, field, want)
			}
		}
		if got := q.Common().Tenant; got != prefix {
			t.Errorf("%T: got the tenant %q, want %q", q, got, prefix)
		}
	}
	source, err := parser.ParseFile(token.NewFileSet(), "queries.go", nil, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	for node := range ast.Preorder(source) {
		if spec, ok := node.(*ast.TypeSpec); ok && strings.HasSuffix(spec.Name.Name, "Query") && !tested[spec.Name.Name] {
			t.Errorf("%s is not in this test's list", spec.Name.Name)
		}
	}
}
