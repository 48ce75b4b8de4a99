package listener

import (
	"context"
	"errors"
	"log/slog"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	commonv1 "chancery.example/chancery.git/proto/common/v1"
	"chancery.example/chancery.git/services/access/authorizer"
	"chancery.example/chancery.git/services/access/naming"
)

// Until the ACLs are loaded, allow.everyone.if.no.acl.found would allow everything.
func TestOnlySuperUsersAreServedBeforeTheACLsAreLoaded(t *testing.T) {
	l := start(t, func(context.Context, *commonv1.Envelope) (*commonv1.EnvelopeReply, error) {
		return new(commonv1.EnvelopeReply), nil
	})
	var err error
	l.Authorizer, err = authorizer.NewOfController(map[string]string{
		"authorizer.class.name": authorizer.StandardAuthorizer, "super.users": "User:admin", "allow.everyone.if.no.acl.found": "true",
	}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	req := kmsg.NewPtrUnregisterBrokerRequest()
	for _, c := range []struct {
		principal string
		caughtUp  bool
		want      error
	}{{"User:alice", false, errLoading}, {"User:admin", false, nil}, {"User:alice", true, nil}} {
		l.CaughtUp = func() bool { return c.caughtUp }
		if _, err := l.authorized(t.Context(), client{principal: c.principal}, header{key: req.Key()}, req, new(naming.Exchange)); !errors.Is(err, c.want) {
			t.Errorf("%s, caught up %v: got %v, want %v", c.principal, c.caughtUp, err, c.want)
		}
	}
}
