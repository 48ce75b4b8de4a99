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

// onlyMentions are the files that name configs in order to define, check, translate, copy or show them, or as a client's properties.
var onlyMentions = regexp.MustCompile(`configdef/(broker_\w+|\w+_table|check|describe|node)\.go|app/(environment|images)\w*\.go|` +
	`/(configcheck|clientconfig|topicpolicy|mirroring/internal/plan)/`)

// composedNames match the names that their readers put together from these two parts.
var composedNames = []*regexp.Regexp{
	regexp.MustCompile(`^(.+\.(?:topic|log)\.)(num\.partitions|replication\.factor|segment\.bytes|min\.isr)$`),
	regexp.MustCompile(`^(consumer|share|streams)(\.\w+\.\w+\.ms)$`),
	regexp.MustCompile(`^(remote\.log\.manager\.)(?:copy|fetch)(\.quota\..+)$`),
}

// serverStrings returns the string literals of the code that servers run.
func serverStrings(t *testing.T) map[string]bool {
	t.Helper()
	found := map[string]bool{}
	folders := slices.Concat(services, shared, []string{"services/app", "services/console", "services/cli/servers"})
	for _, s := range sources(t) {
		if s.test || !within(s.dir, folders) || onlyMentions.MatchString(s.file) {
			continue
		}
		for node := range ast.Preorder(s.ast) {
			if l, ok := node.(*ast.BasicLit); ok {
				text, _ := strconv.Unquote(l.Value)
				found[text] = true
			}
		}
	}
	return found
}

func TestConfigsThatClaimAnEffectAreRead(t *testing.T) {
	named := serverStrings(t)
	isRead := func(name string) bool {
		return named[name] || slices.ContainsFunc(composedNames, func(re *regexp.Regexp) bool {
			parts := re.FindStringSubmatch(name)
			return parts != nil && named[parts[1]] && named[parts[2]]
		})
	}
	// Brokers come last, because many of their configs are read as the default or the bound of another.
	for _, r := range []configdef.Resource{configdef.TopicResource, configdef.GroupResource, configdef.ClientMetricsResource, configdef.BrokerResource} {
		for _, d := range configdef.All(r) {
			if d.Effect() == configdef.Never {
				continue
			}
			if !isRead(d.Name) {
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

func TestScopesNameTheServicesThatReadAKey(t *testing.T) {
	for _, s := range sources(t) {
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
			key, _ := strconv.Unquote(types.ExprString(call.Args[0]))
			scope := configdef.ScopeOf(key)
			reader := types.ExprString(call.Fun)
			switch {
			case scope.Kind == "", s.file == "tiering/bucket.go": // A controller runs that for a restore.
			case scope.Kind == configdef.ClusterScope:
				if ownFile.MatchString(reader) && key != "min.insync.replicas" { // A new cluster stores that one from the file.
					t.Errorf("%s reads the cluster-wide %s with %s, want metadata.Configs", s.file, key, reader)
				}
			case !scope.ReadBy.Has(configdef.ServicesOf(service)):
				t.Errorf("%s reads %s, but its scope has only %s", s.file, key, scope.ReadBy)
			}
		}
	}
}

// ownFile matches a read from one of the fields in which the services keep their process's own settings.
var ownFile = regexp.MustCompile(`\.([Nn]ode|[Ss]tatic)\.\w+$`)
