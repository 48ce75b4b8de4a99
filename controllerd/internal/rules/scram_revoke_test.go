package rules

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/scram"
)

func TestWhatEndsAPasswordAndItsTokens(t *testing.T) {
	type request = kmsg.AlterUserSCRAMCredentialsRequest
	set := func(purpose scram.Purpose, mechanisms ...int8) (q request) {
		for _, m := range mechanisms {
			q.Upsertions = append(q.Upsertions, kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
				Name: "eve", Mechanism: m, Iterations: 4096, SaltedPassword: []byte("same"),
			})
		}
		purpose.Mark(&q)
		return q
	}
	remove := func(m int8) request {
		return request{Deletions: []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: "eve", Mechanism: m}}}
	}
	first := set(scram.HandOver, 2, 1)
	for name, c := range map[string]struct {
		requests []request
		left     []int8
		revoked  bool
	}{
		"independent passwords": {requests: []request{set("", 1), set("", 2), set("", 2)}, left: []int8{1, 2}},
		"nobody to revoke":      {requests: []request{set(scram.Revoke, 1, 2)}},
		"handed over":           {requests: []request{first}, left: []int8{1, 2}},
		"changed for 512":       {requests: []request{first, set("", 2)}, left: []int8{2}},
		"changed for 256":       {requests: []request{first, set("", 1)}, left: []int8{1}},
		"changed for both":      {requests: []request{first, set("", 1), set("", 2), set("", 1)}, left: []int8{1, 2}},
		"deleted for 256":       {requests: []request{first, remove(1)}, revoked: true},
		"deleted and set anew":  {requests: []request{first, remove(2), set("", 2)}, left: []int8{2}, revoked: true},
		"one of two deleted":    {requests: []request{set("", 1), set("", 2), remove(1)}, left: []int8{2}},
		"both deleted":          {requests: []request{first, remove(1), remove(2)}, revoked: true},
		"created again":         {requests: []request{set("", 1), remove(1), set("", 1)}, left: []int8{1}, revoked: true},
		"revoked":               {requests: []request{first, set(scram.Revoke, 1, 2)}, left: []int8{1, 2}, revoked: true},
		"malformed":             {requests: []request{set(scram.Revoke), set(scram.Revoke, 1, 1), set(scram.Revoke, 1, 3), set("x", 1, 2)}},
	} {
		w := newWorld(t, nil)
		p := w.limitedTenant(map[string]string{"principals": "User:eve"})
		ended := map[string]bool{"User:eve": c.revoked, p.AddToPrincipal("User:eve"): c.revoked, "User:bob": false}
		for owner := range ended {
			w.apply(Decision{Records: []metarecord.Record{
				&metarecord.DelegationTokenRecord{TokenID: owner, Owner: owner},
				&metarecord.DelegationTokenRecord{TokenID: "by " + owner, Owner: "User:payroll", Requester: owner},
			}})
		}
		for _, q := range c.requests {
			w.apply(w.decideFor(&q, "User:admin"))
		}
		left := slices.DeleteFunc([]int8{1, 2}, func(m int8) bool { return w.m.image.ScramCredential("eve", m) == nil })
		if revoked := metadata.LastRevocation(w.m.image, "eve") != ""; !slices.Equal(left, c.left) || revoked != c.revoked {
			t.Errorf("%s: got the mechanisms %v and revoked=%t, want %v and %t", name, left, revoked, c.left, c.revoked)
		}
		for owner, want := range ended {
			if got := w.m.image.DelegationToken("by "+owner) == nil; got != want {
				t.Errorf("%s: the token that %s has requested: got ended=%t, want %t", name, owner, got, want)
			}
			if got := w.m.image.DelegationToken(owner) == nil; got != want {
				t.Errorf("%s: the token of %s: got ended=%t, want %t", name, owner, got, want)
			}
		}
	}
}
