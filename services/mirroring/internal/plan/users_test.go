package plan

import (
	"testing"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

func TestADeletedUserLosesItsACLs(t *testing.T) {
	listed := map[string]bool{"alice": true}
	for _, c := range []struct {
		name        string
		users       map[string]bool
		user, entry string
		here        bool
		// want has c for create and d for delete. settled is the user's next entry, if that changes.
		want, settled string
	}{
		{name: "seen for the first time", users: listed, entry: mirror.ACLCreated, here: true, settled: userSeen},
		{name: "deleted", users: map[string]bool{}, user: userSeen, entry: mirror.ACLCreated, here: true, want: "d", settled: userDeleted},
		{name: "deleted, and both had the ACL", users: map[string]bool{}, user: userSeen, entry: mirror.ACLAdopted, here: true, want: "d", settled: userDeleted},
		{name: "it has never had a password", users: map[string]bool{}, entry: mirror.ACLCreated, here: true},
		{name: "the source does not tell", user: userSeen, entry: mirror.ACLCreated, here: true},
		{name: "deleted, and the source does not tell", user: userDeleted},
		{name: "deleted, and the ACL was added here", users: map[string]bool{}, user: userDeleted, here: true},
		{name: "created again", users: listed, user: userDeleted, want: "c", settled: userSeen},
	} {
		b := FenceACL("in")
		b.Principal = "User:alice"
		b.Permission = acl.Allow
		stored := b
		stored.Principal = "User:" + prefix + "alice"
		var records []metarecord.Record
		if c.here {
			records = append(records, stored.Record(uuid.UUID{1}))
		}
		if c.entry != "" {
			records = append(records, remembered(mirror.ACLKey(stored), c.entry))
		}
		if c.user != "" {
			records = append(records, remembered(userKey+"alice", c.user))
		}
		p := accessOf(t, records...).ACLs(SourceACLs{Bindings: []acl.Binding{b}, Users: c.users})
		if got := letters("cd", len(p.Create), len(p.Delete)); got != c.want || p.StoreAfter[userKey+"alice"] != c.settled {
			t.Errorf("%s: got %q and %+v, want %q and %q", c.name, got, p.StoreAfter, c.want, c.settled)
		}
	}
}
