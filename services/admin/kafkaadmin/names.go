package kafkaadmin

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"sync"

	"chancery.example/chancery.git/services/admin/lists"
	"chancery.example/chancery.git/services/kafka/report"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// CopyPrefix begins the names of the groups in which copies keep their progress.
const CopyPrefix = "chancery-copy-"

// Unlisted reports whether lists leave a group out, unless it is asked for. A finished copy needs its group for the next run, but
// that is no consumer.
func Unlisted(group string, asked ...string) bool {
	ofCopy := func(name string) bool { return strings.HasPrefix(name, CopyPrefix) }
	return ofCopy(group) && !slices.ContainsFunc(asked, ofCopy)
}

// tenantAtStart finds either spelling of a tenant where a name begins.
var tenantAtStart = regexp.MustCompile(`(^|[^\w.@/-])(_t\d[a-z0-9]{5}-|@+[a-z0-9-]+/)`)

// MayNameTenant is a quick test, which is false for most texts that TenantNames would not change.
func MayNameTenant(text string) bool {
	return strings.Contains(text, "_t") || strings.Contains(text, "@")
}

// TenantNames translates between stored names, such as _t4k3x9q-orders, and the way people read and write them: @acme/orders. A name
// that really begins with @acme/ gets another @. A nil *TenantNames changes nothing.
type TenantNames struct {
	// other has each tenant's two spellings, by the other one.
	other func() map[string]string
}

// NewTenantNames calls list at most once, and only for a text that may name a tenant.
func NewTenantNames(list func() []report.Tenant) *TenantNames {
	return &TenantNames{other: sync.OnceValue(func() map[string]string {
		other := map[string]string{}
		for _, t := range list() {
			if prefix, shown := t.Configs[tenant.PrefixKey], "@"+t.Name+"/"; prefix != "" {
				other[prefix], other[shown] = shown, prefix
			}
		}
		return other
	})}
}

// Show returns a text with the tenants' names in place of their prefixes.
func (n *TenantNames) Show(text string) string {
	return n.replace(text, func(start string) string {
		if n.other()["@"+strings.TrimLeft(start, "@")] != "" {
			return "@" + start
		}
		return cmp.Or(n.other()[start], start)
	})
}

// ByShownName returns a comparison of items by their names as people read them. A tenant's prefix is random, so a list that is sorted
// by stored names looks unsorted once they are shown. The comparison translates each name once, and is not for concurrent use.
func ByShownName[T any](n *TenantNames, storedName func(T) string) func(a, b T) int {
	translated := map[string]string{}
	shownName := func(item T) string {
		stored := storedName(item)
		shown, ok := translated[stored]
		if !ok {
			shown = n.Show(stored)
			translated[stored] = shown
		}
		return shown
	}
	return func(a, b T) int { return cmp.Compare(shownName(a), shownName(b)) }
}

func (n *TenantNames) replace(text string, with func(start string) string) string {
	if n == nil || !MayNameTenant(text) {
		return text
	}
	return tenantAtStart.ReplaceAllStringFunc(text, func(match string) string {
		parts := tenantAtStart.FindStringSubmatch(match)
		return parts[1] + with(parts[2])
	})
}

// Wildcards returns a test of whether a name matches one of the patterns, in which * stands for any text and ? for one character.
func Wildcards(patterns []string) func(name string) bool {
	replacer := strings.NewReplacer(`\\`, `\\`, `\*`, ".*", `\?`, ".")
	alternatives := lists.Map(patterns, func(p string) string { return replacer.Replace(regexp.QuoteMeta(strings.ToValidUTF8(p, "?"))) })
	pattern, err := regexp.Compile("(?s)^(?:" + strings.Join(alternatives, "|") + ")$")
	return func(name string) bool { return err == nil && len(patterns) > 0 && pattern.MatchString(name) }
}
