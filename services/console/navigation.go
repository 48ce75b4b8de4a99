package console

import (
	"cmp"
	"encoding/base64"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// section is a destination. Name selects its icon, and Key follows "g" in its shortcut.
type section struct{ Heading, Name, Title, Path, Key string }

func (r *request) sections() []section {
	all := []section{
		{"", "health", "Health", "/", "h"},
		{"", "runbooks", "Manual", "/runbooks", "r"},
		{"Data", "topics", "Topics", "/topics", "t"},
		{"", "schemas", "Schemas", "/schemas", "d"},
		{"", "groups", "Groups", "/groups", "g"},
		{"", "transactions", "Transactions", "/transactions", "x"},
		{"", "tiering", "Tiering", "/tiering", "i"},
		{"", "recovery", "Recovery", "/recovery", "v"},
		{"", "mirrors", "Mirrors", "/mirrors", "m"},
		{"", "zones", "Zones", "/zones", "z"},
		{"Clients", "connections", "Connections", "/connections", "c"},
		{"", "quotas", "Quotas", "/quotas", "q"},
		{"", "tenants", "Tenants", "/tenants", "e"},
		{"", "access", "ACLs", "/acls", "a"},
		{"", "users", "Users", "/users", "u"},
	}
	if r.tenant != "" {
		return all
	}
	return append(all, section{"Cluster", "gateways", "Gateways", "/gateways", "w"},
		section{"", "nodes", "Nodes and disks", "/nodes", "n"}, section{"", "balance", "Balance", "/balance", "b"},
		section{"", "settings", "Settings", "/settings", "s"})
}

func topicPath(name string) string { return "/topics/" + url.PathEscape(name) }

// tenantPath has the name in a parameter, because a tenant may be called "new".
func tenantPath(name string) string { return "/tenants?name=" + url.QueryEscape(name) }

// groupPath encodes the names that browsers and proxies would normalize, such as ".." or "a//b".
func groupPath(name string) string {
	if strings.Trim(name, ".") == "" || name[0] == '~' || url.PathEscape(name) != name {
		name = "~" + base64.RawURLEncoding.EncodeToString([]byte(name))
	}
	return "/groups/" + name
}

func groupName(segment string) string {
	if encoded, ok := strings.CutPrefix(segment, "~"); ok {
		if name, err := base64.RawURLEncoding.DecodeString(encoded); err == nil {
			return string(name)
		}
	}
	return segment
}

const maxMatches = 11

// jump lists the pages, topics and groups with a text in their name. Submitting the form goes to the best one.
func jump(r *request) (*page, error) {
	text := strings.ToLower(strings.TrimSpace(r.FormValue("name")))
	found := r.sections()
	if tenant.PrefixOf(text) != "" { // Either spelling finds a tenant's name.
		text = r.shown(text)
	}
	var incomplete error
	if text != "" {
		topics, topicsErr := r.admin.Topics(r.Context())
		for _, t := range topics {
			found = append(found, section{Name: "topics", Title: r.shown(t.Name), Path: topicPath(t.Name)})
		}
		groups, groupsErr := r.admin.Groups(r.Context())
		for _, g := range slices.DeleteFunc(groups, func(g kafkaadmin.Group) bool { return kafkaadmin.Unlisted(g.Name, text) }) {
			found = append(found, section{Name: "groups", Title: r.shown(g.Name), Path: groupPath(g.Name)})
		}
		incomplete = errors.Join(topicsErr, groupsErr)
		at := func(s section) int { return strings.Index(strings.ToLower(s.Title), text) }
		found = slices.DeleteFunc(found, func(s section) bool { return at(s) < 0 })
		slices.SortStableFunc(found, func(a, b section) int { return cmp.Or(at(a)-at(b), len(a.Title)-len(b.Title)) })
	}
	switch {
	case len(found) == 0 && incomplete != nil:
		return nil, incomplete
	case r.background():
		return &page{Template: "matches", fragment: true, Data: fields{"Matches": found[:min(len(found), maxMatches)]}}, nil
	case len(found) == 0:
		return nil, refuse(http.StatusNotFound, "No topic, group or page has %.100q in its name.", text)
	}
	return &page{redirect: found[0].Path}, nil
}
