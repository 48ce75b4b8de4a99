package rules

import (
	"math"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/errcode"
)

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
