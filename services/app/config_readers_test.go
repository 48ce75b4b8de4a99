package app_test

import (
	"go/ast"
	"go/types"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/kafka/configdef"
)

// onlyMentions are the files that name configs in order to define, check, translate, copy or show them.
var onlyMentions = regexp.MustCompile(`configdef/(check|describe|node|keys_generated)\.go|app/(environment|images)\w*\.go|` +
	`/(configcheck|topicpolicy|mirroring/internal/plan)/`)

// keyNames returns the name of the config behind each key.
func keyNames(all []source) map[string]string {
	names := map[string]string{}
	generated := all[slices.IndexFunc(all, func(s source) bool { return strings.HasSuffix(s.file, "configdef/keys_generated.go") })]
	for node := range ast.Preorder(generated.ast) {
		if key, ok := node.(*ast.ValueSpec); ok {
			names[key.Names[0].Name], _ = strconv.Unquote(types.ExprString(key.Values[0]))
		}
	}
	return names
}

// keyIn returns the identifier with which a node of a file may name a key.
func keyIn(s source, node ast.Node) string {
	if name, ok := node.(*ast.Ident); ok && s.ast.Name.Name == "configdef" {
		return name.Name
	}
	if key, ok := strings.CutPrefix(selector(node), "configdef."); ok {
		return key
	}
	return ""
}

// keysOfServers returns the configs whose keys are in the code that servers run.
func keysOfServers(t *testing.T) map[string]bool {
	t.Helper()
	all := sources(t)
	names := keyNames(all)
	found := map[string]bool{}
	folders := slices.Concat(services, shared, []string{"services/app", "services/console", "services/cli/servers"})
	for _, s := range all {
		if s.test || !within(s.dir, folders) || onlyMentions.MatchString(s.file) {
			continue
		}
		for node := range ast.Preorder(s.ast) {
			found[names[keyIn(s, node)]] = true
		}
	}
	return found
}

func TestConfigsThatClaimAnEffectAreReadNoRace(t *testing.T) {
	named := keysOfServers(t)
	// Brokers come last, because many of their configs are read as the default or the bound of another.
	for _, r := range []configdef.Resource{configdef.TopicResource, configdef.GroupResource, configdef.ClientMetricsResource, configdef.BrokerResource} {
		for _, d := range configdef.All(r) {
			if d.Effect() == configdef.Never {
				continue
			}
			if !named[d.Name] {
				t.Errorf("%s claims to take effect %s, but no server reads it: read it, or say in Unused what to use instead", d.Name, d.Effect())
			}
			named[d.LowerBound] = true
			named[d.UpperBound] = true
			for _, s := range d.Synonyms {
				named[s.Name] = true
			}
		}
	}
}

func TestScopesNameTheServicesThatReadAKeyNoRace(t *testing.T) {
	all := sources(t)
	names := keyNames(all)
	for _, s := range all {
		if s.test || !within(s.dir, append([]string{"services/console"}, services...)) || within(s.dir, simulations) {
			continue
		}
		service, _, _ := strings.Cut(strings.TrimPrefix(s.dir, "services/"), "/")
		if service == "console" {
			service = "gateway"
		}
		for node := range ast.Preorder(s.ast) {
			call, ok := node.(*ast.CallExpr)
			if !ok || len(call.Args) != 1 {
				continue
			}
			method, ok := call.Fun.(*ast.SelectorExpr)
			if !ok {
				continue
			}
			key := names[keyIn(s, method.X)]
			scope := configdef.ScopeOf(key)
			reader := types.ExprString(call.Args[0])
			switch {
			case scope.Kind == "", s.file == "tiering/bucket.go": // A controller runs that for a restore.
			case scope.Kind == configdef.ClusterScope:
				if ownFile.MatchString(reader) && key != "min.insync.replicas" { // A new cluster stores that one from the file.
					t.Errorf("%s reads the cluster-wide %s from %s, want metadata.Configs", s.file, key, reader)
				}
			case !scope.ReadBy.Has(configdef.ServicesOf(service)):
				t.Errorf("%s reads %s, but its scope has only %s", s.file, key, scope.ReadBy)
			}
		}
	}
}

// ownFile matches a read from one of the fields in which the services keep their process's own settings.
var ownFile = regexp.MustCompile(`\.([Nn]ode|[Ss]tatic)$`)
