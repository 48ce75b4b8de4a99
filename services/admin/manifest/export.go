package manifest

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/units"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// Export returns a file with the cluster's resources of some kinds, whose owners match one of the patterns. Applying it changes
// nothing. Secrets are only marked as set, and it manages nothing beyond what it declares.
func (t Target) Export(ctx context.Context, kinds []Kind, patterns []string) ([]byte, error) {
	live := resources{}
	if len(kinds) == len(Kinds()) && t.isTenant(ctx) { // It sees some of these, but only the operator can apply them.
		kinds = slices.DeleteFunc(Kinds(), Kind.onlyOperators)
	}
	for _, kind := range kinds {
		if err := t.read(ctx, live, kind, selection{matches: matcher(kind, patterns)}); err != nil && !absent(err) {
			return nil, err
		}
	}
	if err := t.dropCopiedTenants(ctx, live); err != nil {
		return nil, err
	}
	return format(live), nil
}

// LeavesOutTenants reports whether tenants may have resources of these kinds, which an export does not include.
func (t Target) LeavesOutTenants(ctx context.Context, kinds []Kind) bool {
	ctx, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	d, _ := t.Admin.Directory(ctx, "") // It decides only about a note.
	return d.ForTenants && d.Inside == "" && slices.ContainsFunc(kinds, func(k Kind) bool { return !k.onlyOperators() })
}

// onlyOperators reports whether only the operator can change resources of the kind.
func (k Kind) onlyOperators() bool {
	return slices.Contains([]Kind{Tenant, Cluster, Node, Share, Link, Policy}, k)
}

// isTenant reports whether the client belongs to a tenant. It goes by the tenant's prefix, which only the operator is told. It ignores
// an error, which comes up again when the tenants are read.
func (t Target) isTenant(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	tenants, _ := report.Tenants.Get(ctx, t.Admin.Client(), report.TenantQuery{Query: report.Query{Limit: 1}})
	return len(tenants.Rows) > 0 && tenants.Rows[0].Configs[tenant.PrefixKey] == ""
}

// format writes resources as YAML. It does so by hand, and adds comments where a file cannot declare something.
func format(all resources) []byte {
	var out bytes.Buffer
	for _, kind := range Kinds() {
		var section bytes.Buffer
		if kind == ACL {
			formatACLs(&section, all.of(kind))
		} else {
			for _, r := range all.of(kind) {
				r.format(&section)
			}
		}
		if section.Len() > 0 && out.Len() > 0 {
			out.WriteByte('\n')
		}
		if section.Len() > 0 {
			fmt.Fprintf(&out, "%s:\n%s", kind.Section(), section.Bytes())
		}
	}
	return out.Bytes()
}

// scalar quotes what YAML would read as something else, or what a terminal would not show as it is.
func scalar(text string) string {
	const word = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_"
	plain := text != "" && strings.Trim(text, word+".-:/@") == "" && strings.Contains(word, text[len(text)-1:]) &&
		strings.Contains(word, text[:1]) && !strings.EqualFold(text, "null")
	if plain {
		return text
	}
	return strconv.QuoteToGraphic(text)
}

func list(items []string) string {
	if len(items) == 1 {
		return scalar(items[0])
	}
	return "[" + strings.Join(lists.Map(items, scalar), ", ") + "]"
}

// format writes one resource. It leaves out the implied settings, and the replication throttles, which belong to a running move.
func (r *resource) format(w *bytes.Buffer) {
	var own, keys []string // Topics and links have settings of their own beside their configs.
	for _, key := range sortedKeys(r.settings) {
		_, ofLink := linkDefaults[key]
		switch {
		case r.settings[key].implied, strings.Contains(key, ".replication.throttled."):
		case isShape(r.kind, key), r.kind == Link && ofLink:
			own = append(own, fmt.Sprintf("    %s: %s\n", key, r.settings[key].text))
		default:
			keys = append(keys, key)
		}
	}
	if r.kind.onlyConfigs() && len(keys) == 0 {
		return
	}
	indent := "    "
	switch r.kind {
	case Cluster:
		indent = "  "
	case Quota:
		for i, kind := range slices.Backward(sortedKeys(r.entity)) {
			name := defaultEntity
			if r.entity[kind] != nil {
				name = scalar(*r.entity[kind])
			}
			fmt.Fprintf(w, "  %s %s: %s\n", map[bool]string{true: "-", false: " "}[i == len(r.entity)-1], kind, name)
		}
	case Policy:
		fmt.Fprintf(w, "  %s: %s\n", scalar(r.name), r.settings[ruleKey].text)
		return
	case Topic, Link:
		fmt.Fprintf(w, "  %s:\n%s%s", scalar(r.name), r.commentLine(indent), strings.Join(own, ""))
		indent += "  "
		if len(keys) > 0 {
			w.WriteString("    configs:\n")
		}
	case Schema:
		r.formatSchema(w)
		return
	case User:
		fmt.Fprintf(w, "  %s:\n    mechanisms: %s\n", scalar(r.name), list(keys))
		// The file has one number for both mechanisms; without it, any is right.
		if n := r.settings[keys[0]].text; n == r.settings[keys[len(keys)-1]].text && atoi(n) != minIterations {
			fmt.Fprintf(w, "    iterations: %s\n", n)
		}
		return
	default:
		fmt.Fprintf(w, "  %s:\n%s", scalar(r.name), r.commentLine(indent))
	}
	for _, key := range keys {
		text := "{}  # a secret; to set it, write {env: NAME} or {file: PATH}"
		if v := r.settings[key]; v.secret == nil {
			text = scalar(units.Readable(key, v.text))
		}
		fmt.Fprintf(w, "%s%s: %s\n", indent, scalar(key), text)
	}
}

func (r *resource) commentLine(indent string) string {
	if r.comment == "" {
		return ""
	}
	return indent + "# " + r.comment + "\n"
}

// formatACLs writes one entry for the rules that differ only in their operation.
func formatACLs(w *bytes.Buffer, all []*resource) {
	var targets []kafkaadmin.ACL
	operations := map[kafkaadmin.ACL][]string{}
	for _, r := range all {
		target := r.acl
		target.Operation = 0
		if operations[target] == nil {
			targets = append(targets, target)
		}
		operations[target] = append(operations[target], kafkaadmin.Word(r.acl.Operation))
	}
	for _, a := range targets {
		fmt.Fprintf(w, "  - principal: %s\n", scalar(a.Principal))
		for _, r := range aclResources {
			if r.kind == a.ResourceType {
				fmt.Fprintf(w, "    %s: %s\n", r.key, map[bool]string{true: "true", false: scalar(a.ResourceName)}[r.kind == kmsg.ACLResourceTypeCluster])
			}
		}
		if a.Pattern != kmsg.ACLResourcePatternTypeLiteral {
			fmt.Fprintf(w, "    pattern: %s\n", kafkaadmin.Word(a.Pattern))
		}
		fmt.Fprintf(w, "    operations: %s\n", list(operations[a]))
		if a.Permission != kmsg.ACLPermissionTypeAllow {
			fmt.Fprintf(w, "    permission: %s\n", kafkaadmin.Word(a.Permission))
		}
		if a.Host != anyHost {
			fmt.Fprintf(w, "    host: %s\n", scalar(a.Host))
		}
	}
}
