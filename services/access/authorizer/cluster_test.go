package authorizer

import (
	"log/slog"
	"maps"
	"testing"

	"chancery.example/chancery.git/services/access/audit"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/principal"
	"chancery.example/chancery.git/services/kafka/tenant"
)

func TestWhoInheritsSuperUsers(t *testing.T) {
	const class = "authorizer.class.name"
	ofTenant := tenant.NewPrefix(func(int) int { return 1 }).AddToPrincipal("User:admin")
	stored := func(resource, key, value string) metarecord.Record {
		return &metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceSettings), ResourceName: resource, Name: key, Value: &value}
	}
	delta, err := metadata.Empty("id").Apply(0, 1,
		stored(metadata.SettingLines, class, class+"="+StandardAuthorizer), stored("state", "super.users", "User:admin;"+ofTenant))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		file     map[string]string
		inherits bool
	}{
		{nil, true},
		{map[string]string{class: ""}, true},
		{map[string]string{class: StandardAuthorizer}, false},
		{map[string]string{"super.users": ""}, false},
	} {
		gateway, err := NewOfCluster(c.file, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		var none principal.Groups
		for user, want := range map[string]bool{"User:admin": c.inherits, "User:other": false, ofTenant: false} {
			if got := gateway.In(delta.Image()).Trusts(user, none); got != want {
				t.Errorf("with the file %v, %s is trusted: got %t, want %t", c.file, user, got, want)
			}
		}
	}
}

func TestAListenerThatTheClusterNeverHadDeniesClientsWithoutALogin(t *testing.T) {
	const class, allow = "authorizer.class.name", "allow.everyone.if.no.acl.found"
	stored := func(resource, key, value string) metarecord.Record {
		return &metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceSettings), ResourceName: resource, Name: key, Value: &value}
	}
	for how, grant := range map[string]metarecord.Record{
		"a super user": stored("state", "super.users", "User:ANONYMOUS;User:admin"),
		"no ACL":       stored(metadata.SettingLines, allow, allow+"=true"),
	} {
		delta, err := metadata.Empty("id").Apply(0, 1,
			stored(metadata.SettingLines, class, class+"="+StandardAuthorizer), stored("state", "open.listeners", ":9092"), grant)
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range []struct {
			lines          map[string]string
			user, listener string
			want           bool
		}{
			{nil, principal.Anonymous, "KNOWN", true},
			{nil, principal.Anonymous, "ADDED", false},
			{nil, "User:admin", "ADDED", true},
			{map[string]string{class: ""}, principal.Anonymous, "ADDED", false},
			{map[string]string{"super.users": "User:admin"}, principal.Anonymous, "ADDED", false},
			{map[string]string{"super.users": principal.Anonymous}, principal.Anonymous, "ADDED", true},
		} {
			file := map[string]string{"listeners": "KNOWN://:9092,added://:9093"}
			maps.Copy(file, c.lines)
			for _, create := range []func(map[string]string, *slog.Logger) (*OfCluster, error){NewOfCluster, NewOfController} {
				process, err := create(file, slog.New(slog.DiscardHandler))
				if err != nil {
					t.Fatal(err)
				}
				client := Client{Client: audit.Client{Principal: c.user, Listener: c.listener}}
				access := process.In(delta.Image()).Begin(delta.Image(), api.Lookup(int16(0)), client)
				if got := access.Allows(acl.Delete, acl.Topic, "payroll"); got != c.want {
					t.Errorf("as %s, with %v: %s on %s is allowed: got %t, want %t", how, c.lines, c.user, c.listener, got, c.want)
				}
			}
		}
	}
}
