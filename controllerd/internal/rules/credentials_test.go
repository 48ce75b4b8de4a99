package rules

import (
	"math"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/errcode"
)

func TestAlterUserScramCredentials(t *testing.T) {
	w := newWorld(t, nil)
	req := &kmsg.AlterUserSCRAMCredentialsRequest{Deletions: []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: "missing", Mechanism: 1}}}
	want := map[string]errcode.Code{"missing": errcode.ResourceNotFound}
	add := func(name string, mechanism int8, iterations int32, code errcode.Code) {
		want[name] = code
		req.Upsertions = append(req.Upsertions, kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
			Name: name, Mechanism: mechanism, Iterations: iterations, Salt: []byte("s"), SaltedPassword: []byte("p"),
		})
	}
	add("good", 1, 4096, errcode.None)
	add("", 1, 4096, errcode.UnacceptableCredential)
	add("few", 1, 4095, errcode.UnacceptableCredential)
	add("many", 1, 16385, errcode.UnacceptableCredential)
	add("mechanism", 3, 4096, errcode.UnsupportedSaslMechanism)
	add("twice", 1, 4096, errcode.DuplicateResource)
	add("twice", 2, 4096, errcode.DuplicateResource)
	results := w.apply(w.m.AlterUserScramCredentials(req)).(*kmsg.AlterUserSCRAMCredentialsResponse).Results
	if len(results) != len(want) {
		t.Errorf("got %d results, want %d", len(results), len(want))
	}
	for _, r := range results {
		if got, stored := errcode.Code(r.ErrorCode), w.m.Image().ScramCredential(r.User, 1) != nil; got != want[r.User] || stored != (r.User == "good") {
			t.Errorf("user %q: got %v, stored=%v; want %v, stored only without an error", r.User, got, stored, want[r.User])
		}
	}
}

func TestDelegationTokenLifetime(t *testing.T) {
	w := newWorld(t, map[string]string{"delegation.token.secret.key": "k", "delegation.token.expiry.time.ms": "1000", "delegation.token.max.lifetime.ms": "1500"})
	token := w.apply(w.decideFor(&kmsg.CreateDelegationTokenRequest{
		MaxLifetimeMillis: math.MaxInt64, Renewers: []kmsg.CreateDelegationTokenRequestRenewer{{PrincipalType: "User", PrincipalName: "bob"}},
	}, "User:alice")).(*kmsg.CreateDelegationTokenResponse)
	renew := func(who string, want errcode.Code, wantLifeMs int64) {
		t.Helper()
		r := w.apply(w.decideFor(&kmsg.RenewDelegationTokenRequest{HMAC: token.HMAC, RenewTimeMillis: -1}, who)).(*kmsg.RenewDelegationTokenResponse)
		if got, lifeMs := errcode.Code(r.ErrorCode), max(r.ExpiryTimestamp-token.IssueTimestamp, 0); got != want || lifeMs != wantLifeMs {
			t.Errorf("renewal by %s: got %v and %d ms, want %v and %d ms", who, got, lifeMs, want, wantLifeMs)
		}
	}
	sweep := func() {
		d, _ := w.m.RemoveExpiredTokens()
		w.apply(d)
	}
	renew("User:alice", errcode.None, 1000)
	renew("User:eve", errcode.DelegationTokenOwnerMismatch, 0)
	w.advance(900 * time.Millisecond)
	sweep()
	w.m.Reset(w.m.Image(), w.loader.NextOffset(), w.now) // a failover
	renew("User:bob", errcode.None, 1500)
	w.advance(time.Second)
	renew("User:alice", errcode.DelegationTokenExpired, 0)
	sweep()
	renew("User:alice", errcode.DelegationTokenNotFound, 0)
}

func (w *world) decideFor(req kmsg.Request, principal string) Decision {
	d, _ := w.m.Handle(req, Caller{Principal: principal})
	return d
}
