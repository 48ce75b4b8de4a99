package app_test

import (
	"go/ast"
	"go/parser"
	"slices"
	"strings"
	"testing"
)

// codecsElsewhere are the packages beside metadata that have the codec of a resource type: see docs/architecture/encodings.md.
var codecsElsewhere = map[string]string{
	"metadata.ResourceBill":     "services/quota/tenantusage",
	"metadata.ResourceSettings": "services/cluster/clustersettings",
}

// isOwnResourceType reports whether a name such as "metadata.ResourceMirror" stands for a resource type that Kafka does not have.
func isOwnResourceType(name string) bool {
	if kind, ok := strings.CutPrefix(name, "metadata.Resource"); ok {
		return !slices.Contains([]string{"Topic", "Broker", "BrokerLogger", "ClientMetrics", "Group", "Type", "Of"}, kind)
	}
	return slices.Contains([]string{"tenant", "topicpolicy", "balance", "mirror", "recovery"}, strings.TrimSuffix(name, ".ResourceType"))
}

// ownResourcesUsed returns our own resource types whose configs some code reads from an image, or puts into a record.
func ownResourcesUsed(code ast.Node) (types []string) {
	for node := range ast.Preorder(code) {
		var argument ast.Node
		switch n := node.(type) {
		case *ast.CallExpr:
			if method, ok := n.Fun.(*ast.SelectorExpr); ok && len(n.Args) > 0 && slices.Contains([]string{"Config", "ConfigResources"}, method.Sel.Name) {
				argument = n.Args[0]
			}
		case *ast.CompositeLit:
			if selector(n.Type) == "metarecord.ConfigRecord" || selector(n.Type) == "metadata.ConfigResource" {
				argument = n
			}
		}
		if argument == nil {
			continue
		}
		for part := range ast.Preorder(argument) {
			if isOwnResourceType(selector(part)) {
				types = append(types, selector(part))
			}
		}
	}
	return types
}

func TestOnlyCodecsTouchOwnStateNoRace(t *testing.T) {
	for _, s := range sources(t) {
		if s.test || s.dir == "services/cluster/metadata" {
			continue
		}
		for _, kind := range ownResourcesUsed(s.ast) {
			if codecsElsewhere[kind] != s.dir {
				t.Errorf("%s reads or writes the configs of %s; want a typed function in its codec", s.file, kind)
			}
		}
	}
}

func TestUsesOfOwnStateAreFound(t *testing.T) {
	for code, want := range map[string]int{
		`image.Config(metadata.ResourceMirror, name)`:                        1,
		`image.ConfigResources(metadata.ResourceShares)`:                     1,
		`&metarecord.ConfigRecord{ResourceType: balance.ResourceType}`:       1,
		`metarecord.ConfigRecord{ResourceType: int8(metadata.ResourcePast)}`: 1,
		`image.Config(metadata.ResourceTopic, name)`:                         0,
		`metadata.OwnChange(req) == metadata.ResourceMirror`:                 0,
	} {
		expression, err := parser.ParseExpr(code)
		if err != nil {
			t.Fatal(err)
		}
		if got := ownResourcesUsed(expression); len(got) != want {
			t.Errorf("%s: found %v, want %d uses", code, got, want)
		}
	}
}
