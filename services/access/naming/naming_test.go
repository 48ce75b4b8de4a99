package naming

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/topicpolicy"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

const acme, globex = "_t0aaaaa-", "_t0bbbbb-"

func config(kind metadata.ResourceType, name, key, value string) metarecord.Record {
	return &metarecord.ConfigRecord{ResourceType: int8(kind), ResourceName: name, Name: key, Value: &value}
}

func denial(user string, kind acl.ResourceType, name string) acl.Binding {
	return acl.Binding{
		Pattern: acl.Pattern{Type: kind, Name: name, PatternType: acl.Literal}, Principal: "User:" + user, Host: "*", Operation: acl.Read, Permission: acl.Deny,
	}
}

// released has what release 0.8 has stored literally.
func released(t *testing.T) *metadata.Image {
	user := func(name string) metarecord.Record {
		return &metarecord.UserScramCredentialRecord{Name: name, Mechanism: 2}
	}
	delta, err := metadata.Empty("cluster").Apply(1, 1,
		config(metadata.ResourceTenant, "acme", "prefix", acme), config(metadata.ResourceTenant, "globex", "prefix", globex),
		config(metadata.ResourceTenant, "acme", "super.users", "User:@acme/old"),
		config(metadata.ResourceGroup, "@acme/jobs", "share.auto.offset.reset", "earliest"),
		user("@acme/real"), user("@scope/real"), user(acme+"shop"), user(globex+"@acme/new"),
		denial("@acme/shop", acl.Topic, "orders").Record(uuid.UUID{1}),
		denial(acme+"shop", acl.Topic, acme+"orders").Record(uuid.UUID{2}),
		denial("bob", acl.Group, "@acme/app").Record(uuid.UUID{3}),
		denial(globex+"eve", acl.Group, "@acme/new").Record(uuid.UUID{4}),
		&metarecord.ClientQuotaRecord{
			Entity: []metarecord.QuotaEntity{{Type: "user", Name: new(acme + "shop")}, {Type: "client-id", Name: new("app")}}, Key: "producer_byte_rate", Value: 1,
		})
	if err != nil {
		t.Fatal(err)
	}
	return delta.Image()
}

func setPassword(user string) kmsg.Request {
	return &kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{{Name: user}}}
}

func deny(user string, kind acl.ResourceType, name string) kmsg.Request {
	return &kmsg.CreateACLsRequest{Version: 3, Creations: []kmsg.CreateACLsRequestCreation{{
		ResourceType: kind, ResourceName: name, ResourcePatternType: acl.Literal, Principal: "User:" + user, Host: "*", Operation: acl.Read, PermissionType: acl.Deny,
	}}}
}

func deleteRules(user, topic string) kmsg.Request {
	return &kmsg.DeleteACLsRequest{Version: 3, Filters: []kmsg.DeleteACLsRequestFilter{{
		ResourceType: acl.Topic, ResourceName: &topic, ResourcePatternType: acl.Literal, Principal: new("User:" + user), Operation: acl.Read, PermissionType: acl.Deny,
	}}}
}

func quota(user, clientID string, remove bool) kmsg.Request {
	return &kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{
		Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "user", Name: &user}, {Type: "client-id", Name: &clientID}},
		Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Remove: remove}},
	}}}
}

func deadLetters(group, topic string) kmsg.Request {
	return &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group,
		Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: configdef.DeadLetterTopicConfig, Value: &topic}},
	}}}
}

func TestWhatAReleaseStoredKeepsItsMeaning(t *testing.T) {
	image := released(t)
	for name, c := range map[string]struct {
		// Without a want, the request stays as it is.
		sent, want kmsg.Request
		refusal    string
	}{
		"a namesake":                      {sent: setPassword("@acme/real")},
		"a user of no tenant":             {sent: setPassword("@scope/real")},
		"a rule makes no namesake":        {sent: setPassword("@acme/shop"), want: setPassword(acme + "shop")},
		"nor does another tenant":         {sent: setPassword("@acme/new"), want: setPassword(acme + "new")},
		"no name":                         {sent: setPassword("@acme/"), refusal: "names no user"},
		"a namesake's new rule":           {sent: deny("@acme/real", acl.Topic, "a")},
		"the same rule again":             {sent: deny("@acme/shop", acl.Topic, "orders")},
		"a new rule beside a dead one":    {sent: deny("@acme/shop", acl.Topic, "a"), refusal: "Older rules"},
		"a dead resource does not spread": {sent: deny("@acme/new", acl.Topic, acme+"orders"), want: deny(acme+"new", acl.Topic, "orders")},
		"a group with such a name":        {sent: deny("carol", acl.Group, "@acme/app")},
		"a group in another's rule":       {sent: deny("bob", acl.Group, "@acme/new"), want: deny("bob", acl.Group, acme+"new")},
		"deleting a dead principal":       {sent: deleteRules("@acme/shop", "orders")},
		"deleting a dead resource":        {sent: deleteRules(acme+"shop", acme+"orders")},
		"deleting a live resource":        {sent: deleteRules(acme+"new", acme+"orders"), want: deleteRules(acme+"new", "orders")},
		"deleting after the tenant":       {sent: deleteRules("@gone/shop", "@gone/orders")},
		"deleting an incomplete quota":    {sent: quota(acme+"shop", "app", true)},
		"setting an incomplete quota":     {sent: quota(acme+"shop", "app", false), want: quota(acme+"shop", acme+"app", false)},
		"the operator's own client id":    {sent: quota("bob", "@acme/app", false)},
		"a quota of two tenants":          {sent: quota("@acme/shop", "@globex/app", false), refusal: "one tenant"},
		"a group that has configs":        {sent: deadLetters("@acme/jobs", "dlq")},
		"dead letters of the operator":    {sent: deadLetters("jobs", "@acme/dlq"), want: deadLetters("jobs", acme+"dlq")},
		"dead letters in another tenant":  {sent: deadLetters("@acme/new", "@globex/dlq"), refusal: "not in the tenant"},
	} {
		x, err := NewScope(image, "", false).Resolve(c.sent.Key(), c.sent.GetVersion(), c.sent.AppendTo(nil))
		if err != nil {
			t.Fatal(err)
		}
		want := cmp.Or(c.want, c.sent).AppendTo(nil)
		if !bytes.Equal(x.Body, want) || !strings.Contains(fmt.Sprint(x.Refusal), cmp.Or(c.refusal, "<nil>")) {
			t.Errorf("%s: got %q and %v, want %q and %q", name, x.Body, x.Refusal, want, c.refusal)
		}
	}
}

func TestPrincipalsOfATenant(t *testing.T) {
	for _, c := range []struct{ key, written, want string }{
		{"super.users", "User:@acme/old; Group:@acme/ops;User:" + acme + "a", "User:@acme/old; Group:ops;User:a"},
		{"super.users", "User:@globex/a", ""},
		{"principals", "User:@acme/real;User:@@acme/b", "User:@acme/real;User:@acme/b"},
		{"principals", "User:@acme/shop", ""},
	} {
		changes := map[string]string{c.key: c.written}
		if err := ResolveTenant(released(t), "acme", changes); (err != nil) != (c.want == "") || err == nil && changes[c.key] != c.want {
			t.Errorf("%+v: got %v and %v", c, changes, err)
		}
	}
}

func TestExpressionsThatNameATenant(t *testing.T) {
	tenants := released(t).Tenants()
	of := func(expression string) mirror.Selection { return mirror.Selection{Include: []string{expression}} }
	for link, accepted := range map[*mirror.Link]bool{
		{Topics: of("a|@other/.*")}: false, {Topics: mirror.Selection{Exclude: []string{"@acme/secret"}}}: false,
		{Topics: of(acme + ".*")}: true, {Topics: of(acme + ".*"), Tenant: "globex"}: false,
		{ACLs: of("User:@acme/.*")}: false, {Groups: of("@acme/.*")}: false,
		{Groups: of("@acme/.*"), Tenant: "acme"}: true, {Groups: of("@scope/.*|[@]acme/.*")}: true,
	} {
		if err := CheckLink(tenants, link, nil); (err == nil) != accepted || CheckLink(tenants, link, link) != nil {
			t.Errorf("%+v: got %v, want it accepted if it is stored already, and otherwise: %t", link, err, accepted)
		}
	}
	for except, accepted := range map[string]bool{"tmp.*": true, "@acme/tmp.*": false, "^" + acme + ".*": false} {
		rule := topicpolicy.Rule{Subject: "replicas", Except: except}
		if err := CheckPolicy(rule, nil); (err == nil) != accepted || CheckPolicy(rule, []*topicpolicy.Compiled{{Rule: rule}}) != nil {
			t.Errorf("%s: got %v, want it accepted if it is stored already, and otherwise: %t", except, err, accepted)
		}
	}
}

func TestLiteralNames(t *testing.T) {
	text := func(r report.NamedRule) string {
		all := []string{r.Name, r.ACL.Principal, r.ACL.ResourceName, *cmp.Or(r.Entity["client-id"], new("")), r.Values["super.users"]}
		return strings.Join(strings.Fields(strings.Join(all, " ")), " ")
	}
	var got []string
	for _, l := range LiteralNames(released(t)) {
		got = append(got, fmt.Sprintf("%s: %s > %s, %t", l.Kind, text(l.Stored), text(*cmp.Or(l.Meant, new(report.NamedRule))), l.MayBeIntended))
	}
	want := []string{
		"ACL: User:@@acme/shop orders > User:_t0aaaaa-shop orders, false",
		"ACL: User:_t0aaaaa-shop _t0aaaaa-orders > User:_t0aaaaa-shop orders, false",
		"ACL: User:bob @@acme/app > User:bob _t0aaaaa-app, true",
		"group config: @@acme/jobs > _t0aaaaa-jobs, true",
		"quota: app > _t0aaaaa-app, false",
		"super user: acme User:@acme/old > acme User:old, false",
		"user: @@acme/real > _t0aaaaa-real, false",
		"user: @@scope/real > , true",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}
