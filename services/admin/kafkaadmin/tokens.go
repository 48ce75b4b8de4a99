package kafkaadmin

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"chancery.example/chancery.git/services/base/lists"
)

// Token is a delegation token. Its ID and Password are the user name and password of a SCRAM login.
type Token struct {
	ID       string    `json:"id"`
	Owner    string    `json:"owner"`
	Renewers []string  `json:"renewers"`
	Issued   time.Time `json:"issued"`
	// Expires can be put off until Ends. They are nil if they are too far ahead to be written.
	Expires *time.Time `json:"expires"`
	Ends    *time.Time `json:"ends"`
	// Password is only in the result of CreateToken.
	Password string `json:"password,omitempty"`

	hmac      []byte
	requester string
}

func tokenOf(d kadm.DelegationToken) Token {
	t := Token{ID: d.TokenID, Owner: d.Owner.Type + ":" + d.Owner.Name, Issued: d.IssueTimestamp, hmac: d.HMAC}
	t.Expires = knownTime(d.ExpiryTimestamp.UnixMilli())
	t.Ends = knownTime(d.MaxTimestamp.UnixMilli())
	t.requester = d.TokenRequesterPrincipal.Type + ":" + d.TokenRequesterPrincipal.Name
	t.Renewers = lists.Map(d.Renewers, func(r kadm.Principal) string { return r.Type + ":" + r.Name })
	return t
}

func tokenPrincipal(text string) kadm.Principal {
	kind, name, _ := strings.Cut(text, ":")
	return kadm.Principal{Type: kind, Name: name}
}

// CreateToken issues a token. Without an owner it is the user's own, and a lifetime of 0 is the cluster's longest.
func (a *Admin) CreateToken(ctx context.Context, owner string, renewers []string, lifetime time.Duration) (Token, error) {
	sent, err := lists.Try(lists.Map(append([]string{owner}, renewers...), Principal), a.escape(ctx).Principal)
	if err != nil {
		return Token{}, err
	}
	req := kadm.CreateDelegationToken{MaxLifetime: lifetime, Renewers: lists.Map(sent[1:], tokenPrincipal)}
	if owner != "" {
		req.Owner = new(tokenPrincipal(sent[0]))
	}
	created, err := a.kadm.CreateDelegationToken(ctx, req)
	t := tokenOf(created)
	t.Password = base64.StdEncoding.EncodeToString(t.hmac)
	return t, withMessage(err, "")
}

// Tokens returns those that the user may see, the oldest first.
func (a *Admin) Tokens(ctx context.Context) (all []Token, err error) {
	described, err := a.kadm.DescribeDelegationTokens(ctx)
	all = lists.Map(described, tokenOf)
	slices.SortStableFunc(all, func(a, b Token) int { return a.Issued.Compare(b.Issued) })
	return all, withMessage(err, "")
}

// SetTokenExpiry renews a token for a period from now, which the cluster may shorten; 0 is its longest. A negative period deletes the
// token. It looks up the password, by which requests name a token, so that no command line has to hold it.
func (a *Admin) SetTokenExpiry(ctx context.Context, id string, period time.Duration) (Token, error) {
	change := a.kadm.RenewDelegationToken
	if period < 0 {
		change = a.kadm.ExpireDelegationToken
	}
	t, err := a.Token(ctx, id)
	if err != nil {
		return t, err
	}
	expires, err := change(ctx, t.hmac, period)
	t.Expires = knownTime(expires.UnixMilli())
	return t, about("token", id, withMessage(err, ""))
}

// Token returns one of the tokens that the user may see.
func (a *Admin) Token(ctx context.Context, id string) (Token, error) {
	all, err := a.Tokens(ctx)
	i := slices.IndexFunc(all, func(t Token) bool { return t.ID == id })
	if i < 0 {
		return Token{}, cmp.Or[error](err, &Error{kerr.DelegationTokenNotFound, fmt.Sprintf("there is no token %.30q that you may see", id)})
	}
	return all[i], nil
}
