package app_test

import (
	"go/ast"
	"regexp"
	"slices"
	"strconv"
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
	folders := slices.Concat(services, shared, []string{"services/app", "services/planner", "services/cli/servers"})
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
			named[d.LowerBound], named[d.UpperBound] = true, true
			for _, s := range d.Synonyms {
				named[s.Name] = true
			}
		}
	}
}
