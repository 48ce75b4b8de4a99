package kafkaadmin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
)

// Deleting or replacing a user's SCRAM password does not always lock the user out. This file finds the other ways in, so that the
// commands and the console can name them: a password for the other mechanism, delegation tokens, and a PLAIN password in a gateway's
// file.

// UserToRevoke returns the credentials of an existing user, of which there is at least one. The name may be written as a principal, so
// "User:alice" means alice, or a user who really has that whole name. If both exist, it fails.
func (a *Admin) UserToRevoke(ctx context.Context, written string) ([]Credential, error) {
	literal, err := a.Credentials(ctx, written)
	if err != nil && !errors.Is(err, kerr.ResourceNotFound) {
		return nil, err
	}
	if name, isPrincipal := strings.CutPrefix(written, userType); isPrincipal && name != "" {
		meant, err := a.Credentials(ctx, name)
		switch {
		case err != nil && !errors.Is(err, kerr.ResourceNotFound):
			return nil, err
		case len(meant) > 0 && len(literal) > 0:
			return nil, fmt.Errorf("there are two users, %q and %q: write %[1]q for the first, or %[3]q for the second", name, written, userType+written)
		case len(meant) > 0:
			return meant, nil
		}
	}
	if len(literal) == 0 {
		unknown := about("user", written, &Error{Code: kerr.ResourceNotFound})
		if err != nil {
			unknown = err
		}
		if known, _ := a.tokensKnownTo(ctx, userType+strings.TrimPrefix(written, userType)); len(known) > 0 {
			return nil, fmt.Errorf("%w\n%s%s", unknown, stillWorking, abridged(known))
		}
		return nil, unknown
	}
	return literal, nil
}

// Remains says which ways to log in a user has after a revocation. The caller names the mechanisms that still have the old password,
// because a broker may show a deleted one for a moment.
func (a *Admin) Remains(ctx context.Context, user string, mechanisms ...string) tenantname.Text {
	kept := "no old SCRAM password"
	if len(mechanisms) > 0 {
		kept = "its password for " + strings.Join(mechanisms, " and ")
	}
	return tenantname.Textf("User %q keeps %s. %s.", tenantname.Name(user), kept, a.remainingTokens(ctx, userType+user))
}

// FilePassword returns a warning if a user can log in with a password that no request changes, or if a gateway does not tell.
// It is silent with a cluster that has no such report, and for a client that may not ask.
func (a *Admin) FilePassword(ctx context.Context, user string) error {
	ctx, cancel := context.WithTimeout(ctx, detailTimeout)
	defer cancel()
	if _, may := a.MayDescribeCluster(ctx); !may {
		return nil
	}
	result, err := report.FilePasswords.Get(ctx, a.client, report.UserQuery{User: user})
	listeners := lists.Distinct(lists.Map(result.Rows, func(p report.FilePassword) string { return p.Listener }))
	const unknown = "user %q may also have a PLAIN password in a gateway's file, which would still work: %s"
	switch {
	case len(listeners) > 0:
		return fmt.Errorf("user %q also has a PLAIN password on listener %s, which still works, as do the sessions and connections that use it; "+
			"remove it from the gateways' sasl.jaas.config or JAAS file, and restart them", user, strings.Join(listeners, ", "))
	case len(result.Missing) > 0:
		return fmt.Errorf(unknown, user, strings.Join(result.Missing, "; "))
	case Unanswered(err):
		return fmt.Errorf(unknown, user, "the gateway did not answer")
	}
	return nil
}

const stillWorking = "These delegation tokens, whose passwords it may know, still work: "

func (a *Admin) tokensKnownTo(ctx context.Context, principal string) (ids []string, _ error) {
	ctx, cancel := context.WithTimeout(ctx, detailTimeout)
	defer cancel()
	tokens, err := a.Tokens(ctx)
	// All three can read a token's password.
	return lists.Pick(tokens, func(t Token) (string, bool) {
		return t.ID, t.Owner == principal || t.requester == principal || slices.Contains(t.Renewers, principal)
	}), err
}

func (a *Admin) remainingTokens(ctx context.Context, principal string) string {
	known, err := a.tokensKnownTo(ctx, principal)
	switch {
	case errors.Is(err, kerr.DelegationTokenAuthDisabled):
		return "The cluster has no delegation tokens"
	case err != nil:
		return "Its delegation tokens could not be listed over this connection"
	case len(known) > 0:
		return stillWorking + abridged(known)
	}
	return "Of the delegation tokens that you may see, it owns, has requested or may renew none"
}
