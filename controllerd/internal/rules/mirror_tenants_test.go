package rules

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/access/tenantcopy"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/scram"
	"chancery.example/chancery.git/services/kafka/tenant"
)

const copiedPrefix tenant.Prefix = "_t1copie-"

// standby returns a world whose link "old" copies all tenants.
func standby(t *testing.T) *world {
	w := newWorld(t, nil)
	w.up(1, 2, 3)
	create := mirror.Change{Action: mirror.CreateLink, Link: testLink("old", func(l *mirror.Link) { l.Tenants.Include = []string{".*"} })}
	w.mustMirror(create, mirror.Change{Action: mirror.Identify, Link: &mirror.Link{Name: "old", SourceClusterID: "source"}})
	return w
}

func copiedUser(name, key string) mirror.User {
	name = copiedPrefix.Add(name)
	return mirror.User{Name: name, Credentials: []mirror.Credential{{
		Name: name, Mechanism: int8(scram.SHA512), Salt: []byte("salt"), StoredKey: []byte(key), ServerKey: []byte(key), Iterations: 4096,
	}}}
}

// copyAt returns the change for the tenant acme, as the source has it at an offset.
func copyAt(offset int64, edits ...func(*mirror.SourceTenant)) mirror.Change {
	source := &mirror.SourceTenant{Version: mirror.Version{Offset: offset}, Copy: &mirror.TenantCopy{Name: "acme", Prefix: copiedPrefix, ClusterID: "of-acme"}}
	for _, edit := range edits {
		edit(source)
	}
	return mirror.Change{Action: mirror.FollowTenant, LinkName: "old", Tenant: copiedPrefix, Source: source}
}

func withUsers(users ...mirror.User) func(*mirror.SourceTenant) {
	return func(s *mirror.SourceTenant) { s.Copy.Users = users }
}

func fencedAt(epoch int32, by string) func(*mirror.SourceTenant) {
	return func(s *mirror.SourceTenant) {
		s.State = &mirror.Tenant{State: mirror.Fenced, Epoch: epoch, FencedBy: by}
	}
}

func onTenant(action mirror.Action, epoch int32, by string) mirror.Change {
	return mirror.Change{Action: action, LinkName: "old", Tenant: copiedPrefix, Epoch: epoch, By: by}
}

func (w *world) wantTenantState(want mirror.State, epoch int32) {
	w.t.Helper()
	if got := w.m.image.Mirrors().Tenant(copiedPrefix); got.State != want || got.Epoch != epoch {
		w.t.Fatalf("got %+v, want %q in epoch %d", got, want, epoch)
	}
}

func TestWhatKeepsACopiedTenantsUsers(t *testing.T) {
	w := standby(t)
	alice := copiedUser("alice", "first")
	w.mustMirror(copyAt(10, withUsers(alice)))
	w.wantRefusal(copyAt(9), errcode.RequestTimedOut, "older metadata")
	w.wantRefusal(copyAt(11, func(s *mirror.SourceTenant) { s.Copy = nil }), errcode.InvalidRequest, "missing")
	w.wantRefusal(copyAt(11, func(s *mirror.SourceTenant) { s.Copy.ClusterID = "another" }), errcode.InconsistentClusterId, "another tenant")
	w.mustMirror(copyAt(12, func(s *mirror.SourceTenant) { s.Deleted = true }))
	if got := w.m.image.Tenants().Get(copiedPrefix); got.Suspension != tenant.Suspended || !w.m.image.HasScramUser(alice.Name) {
		t.Fatalf("got %+v, want a suspended tenant with its user", got)
	}

	// A restore of the source begins its offsets again, and may bring the tenant back.
	w.mustMirror(copyAt(1, func(s *mirror.SourceTenant) { s.Version.Restore = 1 }))
	if got := w.m.image.Tenants().Get(copiedPrefix); got.Suspension != "" || w.m.image.HasScramUser(alice.Name) {
		t.Fatalf("got %+v, want the tenant as the restored source has it", got)
	}
	w.mustMirror(onTenant(mirror.FailOver, 0, ""))
	w.wantRefusal(copyAt(2, withUsers(alice), func(s *mirror.SourceTenant) { s.Version.Restore = 1 }), errcode.DuplicateResource, "does not copy it")
}

func TestACopyChangesOnlyItsTenant(t *testing.T) {
	w := standby(t)
	all := acl.Binding{Pattern: acl.Pattern{Type: acl.Topic, Name: "*", PatternType: acl.Literal}, Principal: "User:root", Host: "*", Operation: acl.All, Permission: acl.Allow}
	w.mustMirror(copyAt(1, func(s *mirror.SourceTenant) {
		root := copiedUser("alice", "secret-key")
		root.Credentials[0].Name = "root"
		s.Copy.Users = []mirror.User{root, {Name: "root", Credentials: root.Credentials}}
		s.Copy.ACLs = []string{mirror.ACLKey(all)}
		for _, name := range []mirror.SettingName{
			{Kind: mirror.GroupConfig, Of: "theirs", Key: "consumer.session.timeout.ms"}, {Kind: mirror.TenantConfig, Key: "listeners"},
			{Kind: mirror.Quota, Of: `[{"Type":"user","Name":"root"}]`, Key: "producer_byte_rate"}, {Kind: mirror.TenantConfig, Key: "storage.pool"},
			{Kind: mirror.TenantMember, Of: "User:a;User:b", Key: "principals"}, {Kind: "later", Key: "key"}, {Kind: mirror.TenantConfig, Key: "max.topics"},
		} {
			s.Copy.Settings = append(s.Copy.Settings, mirror.Setting{SettingName: name, Value: "50000"})
		}
	}))
	image := w.m.image
	if image.HasScramUser("root") || image.ACLIndex().Contains(all) || len(image.ConfigResources(metadata.ResourceGroup)) > 0 {
		t.Errorf("a copy has changed a user, an ACL or a group outside its tenant")
	}
	for entity := range image.ClientQuotas() {
		t.Errorf("a copy has set a quota for %+v", entity)
	}
	if got, want := fmt.Sprint(image.Config(metadata.ResourceTenant, "acme")), "map[cluster.id:of-acme max.topics:50000 prefix:_t1copie-]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if ledger := fmt.Sprint(tenantcopy.LedgerOf(image, copiedPrefix)); strings.Contains(ledger, "secret-key") || strings.Contains(ledger, "50000") {
		t.Errorf("the ledger has more than digests: %s", ledger)
	}
}

func TestATenantIsSealedOnlyBehindItsFenceAndWithAllTopics(t *testing.T) {
	w := standby(t)
	self := w.m.image.ClusterID()
	first := following(copiedPrefix.Add("first"), 1)
	w.mustMirror(copyAt(1), first, onTenant(mirror.Promote, 0, ""))
	seal := onTenant(mirror.Seal, 1, "")
	seal.Topics = map[string]mirror.Change{first.Topic: {}}
	w.wantRefusal(seal, errcode.PolicyViolation, "has fenced its source")

	// The primary of a source that is a standby goes on taking writes.
	w.mustMirror(copyAt(1, func(s *mirror.SourceTenant) { s.State = &mirror.Tenant{State: mirror.Mirroring} }))
	w.wantRefusal(seal, errcode.PolicyViolation, "has fenced its source")
	if w.m.image.Mirrors().Tenant(copiedPrefix).SourceFenced {
		t.Error("a source that is a standby counts as fenced")
	}

	// The fence of a promotion that was taken back is none for the next one.
	w.mustMirror(copyAt(2, fencedAt(1, self)), onTenant(mirror.Resume, 0, ""), onTenant(mirror.Promote, 0, ""), copyAt(2, fencedAt(1, self)))
	w.wantRefusal(seal, errcode.PolicyViolation, "has fenced its source")
	w.mustMirror(copyAt(3, fencedAt(2, self)))
	w.wantRefusal(seal, errcode.PolicyViolation, "has fenced its source")
	seal.Epoch = 2
	second := following(copiedPrefix.Add("second"), 1)
	second.SourceID = ""
	w.mustMirror(second)
	w.wantRefusal(seal, errcode.PolicyViolation, "second")
	w.wantRefusal(mirror.Change{Action: mirror.FailOver, Topic: first.Topic}, errcode.PolicyViolation, "as a whole")
	seal.Topics[second.Topic] = mirror.Change{}
	w.mustMirror(seal)
	w.wantTenantState(mirror.Promoted, 2)
	if a, b := w.mirrorState(first.Topic).State, w.mirrorState(second.Topic).State; a != mirror.Sealed || b != mirror.Sealed {
		t.Errorf("the topics are %s and %s, want both sealed", a, b)
	}
	w.wantRefusal(following(copiedPrefix.Add("third"), 1), errcode.InvalidTopicException, "does not copy")
}

func TestOnlyALaterPrimaryFencesATenant(t *testing.T) {
	w := standby(t)
	w.mustMirror(copyAt(1, fencedAt(1, "other")), onTenant(mirror.FailOver, 0, ""))
	w.wantTenantState(mirror.FailedOver, 2)
	w.wantRefusal(onTenant(mirror.Fence, 2, "west"), errcode.PolicyViolation, "since")
	w.wantRefusal(onTenant(mirror.Fence, 3, w.m.image.ClusterID()), errcode.InconsistentClusterId, "itself")
	w.mustMirror(onTenant(mirror.Fence, 3, "west"), onTenant(mirror.Fence, 4, "north"), onTenant(mirror.Unfence, 4, "north"), onTenant(mirror.Unfence, 2, "west"))
	w.wantTenantState(mirror.Fenced, 3)

	// The operator's decision stands against the cluster whose fence it has lifted.
	w.mustMirror(onTenant(mirror.Unfence, 0, ""))
	w.wantTenantState(mirror.FailedOver, 3)
	w.wantRefusal(onTenant(mirror.Fence, 3, "west"), errcode.PolicyViolation, "since")
	w.wantRefusal(onTenant(mirror.Reverse, 0, ""), errcode.PolicyViolation, "a fenced tenant")
	w.mustMirror(onTenant(mirror.Fence, 0, ""), onTenant(mirror.Reverse, 0, ""))
	w.wantTenantState(mirror.Mirroring, 3)
}

func TestAPreviewOfACopyLogsNothing(t *testing.T) {
	w := standby(t)
	w.mustMirror(copyAt(10, withUsers(copiedUser("alice", "first"))))
	var logged strings.Builder
	w.m.logger = slog.New(slog.NewTextHandler(&logged, nil))
	for _, c := range []mirror.Change{copyAt(11), copyAt(11, func(s *mirror.SourceTenant) { s.Deleted = true })} {
		w.m.Handle(mirror.Request(true, c), Caller{Trusted: true})
	}
	if logged.Len() > 0 {
		t.Errorf("got the log %q, want none", &logged)
	}
}
