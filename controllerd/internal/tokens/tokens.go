// Package tokens issues, renews and expires delegation tokens (KIP-48).
//
// It is pure, like package rules, which gives it the requests. It returns records, and its table changes only when they are applied.
package tokens

import (
	"crypto/sha256"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/controllerd/internal/tenantlimit"
	"chancery.example/chancery.git/services/base/saturate"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/delegation"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/principal"
	"chancery.example/chancery.git/services/kafka/uuid"
)

const (
	maxExpiredTokensPerPass = 1000
	// maxTokenPrincipalBytes limits the owner and the renewers of a token together: any authenticated user can create one.
	maxTokenPrincipalBytes = 32767
)

// Table has the tokens of an image.
type Table struct {
	node   *configdef.Node
	secret delegation.Secret
	// byDigest finds a token by a digest of its HMAC; with the HMAC itself as key, lookup times could reveal it.
	byDigest map[[sha256.Size]byte]*delegation.Token
}

// New returns the table of an image. The node has the secret and the tokens' lifetimes.
func New(image *metadata.Image, node *configdef.Node) *Table {
	all := &Table{node: metadata.Configs(image, node), secret: delegation.SecretOf(node), byDigest: map[[sha256.Size]byte]*delegation.Token{}}
	for _, t := range image.DelegationTokens() {
		all.byDigest[all.digest(t)] = t
	}
	return all
}

// Apply advances the table by a delta.
func (all *Table) Apply(delta *metadata.Delta) {
	all.node = metadata.Configs(delta.Image(), all.node)
	for change := range delta.DelegationTokens() {
		if change.New == nil {
			delete(all.byDigest, all.digest(change.Old))
		} else {
			all.byDigest[all.digest(change.New)] = change.New
		}
	}
}

func (all *Table) digest(t *delegation.Token) [sha256.Size]byte {
	return sha256.Sum256(all.secret.HMAC(t.TokenID))
}

func (all *Table) find(hmac []byte) (*delegation.Token, errcode.Code) {
	if all.secret == "" {
		return nil, errcode.DelegationTokenAuthDisabled
	}
	if t, ok := all.byDigest[sha256.Sum256(hmac)]; ok {
		return t, errcode.None
	}
	return nil, errcode.DelegationTokenNotFound
}

// deadline returns the time after a requested period, which a config caps and defaults.
func (all *Table) deadline(now time.Time, requestedMs int64, config configdef.MillisKey) int64 {
	periodMs := config.Of(all.node)
	if requestedMs > 0 {
		periodMs = min(periodMs, requestedMs)
	}
	return saturate.Add(now.UnixMilli(), periodMs)
}

func isExpired(t *delegation.Token, now time.Time) bool { return now.After(delegation.Expiry(t)) }

func mayRenew(t *delegation.Token, requester string) bool {
	return t.Owner == requester || slices.Contains(t.Renewers, requester)
}

func withExpiry(t delegation.Token, timestampMs int64) *delegation.Token {
	t.ExpirationTimestamp = min(timestampMs, t.MaxTimestamp)
	return &t
}

// Create issues a token. The listener that took the request has checked that the requester may ask for it.
func (all *Table) Create(req *kmsg.CreateDelegationTokenRequest, requester string, now time.Time,
	id uuid.UUID, grants *tenantlimit.Grants,
) ([]metarecord.Record, kmsg.Response) {
	resp := delegation.NewCreateResponse(req, requester)
	resp.Version = req.Version
	refuse := func(code errcode.Code) ([]metarecord.Record, kmsg.Response) {
		resp.ErrorCode = int16(code)
		return nil, resp
	}
	t := withExpiry(delegation.Token{
		TokenID: id.String(), Owner: delegation.Owner(req, requester), Requester: requester, IssueTimestamp: now.UnixMilli(),
		MaxTimestamp: all.deadline(now, req.MaxLifetimeMillis, configdef.DelegationTokenMaxLifetimeMs),
	}, all.deadline(now, 0, configdef.DelegationTokenExpiryTimeMs))
	size := len(t.Owner)
	for _, r := range req.Renewers {
		if r.PrincipalType != "User" {
			return refuse(errcode.InvalidPrincipalType)
		}
		renewer := principal.User(r.PrincipalName)
		t.Renewers = append(t.Renewers, renewer)
		size += len(renewer)
	}
	switch {
	case all.secret == "":
		return refuse(errcode.DelegationTokenAuthDisabled)
	case size > maxTokenPrincipalBytes:
		return refuse(errcode.InvalidRequest)
	case grants.Grant(metadata.TokenCharge(t)) != nil:
		return refuse(errcode.PolicyViolation)
	}
	resp.TokenID = t.TokenID
	resp.HMAC = all.secret.HMAC(t.TokenID)
	resp.IssueTimestamp = t.IssueTimestamp
	resp.ExpiryTimestamp = t.ExpirationTimestamp
	resp.MaxTimestamp = t.MaxTimestamp
	return []metarecord.Record{t}, resp
}

// Renew extends a token, up to its maximum lifetime.
func (all *Table) Renew(req *kmsg.RenewDelegationTokenRequest, requester string, now time.Time) ([]metarecord.Record, kmsg.Response) {
	resp := &kmsg.RenewDelegationTokenResponse{Version: req.Version}
	var records []metarecord.Record
	t, code := all.find(req.HMAC)
	switch {
	case t == nil:
	case isExpired(t, now):
		code = errcode.DelegationTokenExpired
	case !mayRenew(t, requester):
		code = errcode.DelegationTokenOwnerMismatch
	default:
		t = withExpiry(*t, all.deadline(now, req.RenewTimeMillis, configdef.DelegationTokenExpiryTimeMs))
		records = []metarecord.Record{t}
		resp.ExpiryTimestamp = t.ExpirationTimestamp
	}
	resp.ErrorCode = int16(code)
	return records, resp
}

// Expire sets a token's expiry, or with a negative period removes the token.
func (all *Table) Expire(req *kmsg.ExpireDelegationTokenRequest, requester string, now time.Time) ([]metarecord.Record, kmsg.Response) {
	resp := &kmsg.ExpireDelegationTokenResponse{Version: req.Version}
	var records []metarecord.Record
	t, code := all.find(req.HMAC)
	switch {
	case t == nil:
	case !mayRenew(t, requester):
		code = errcode.DelegationTokenOwnerMismatch
	case req.ExpiryPeriodMillis < 0:
		records = []metarecord.Record{&metarecord.RemoveDelegationTokenRecord{TokenID: t.TokenID}}
		resp.ExpiryTimestamp = now.UnixMilli()
	case isExpired(t, now):
		code = errcode.DelegationTokenExpired
	default:
		t = withExpiry(*t, saturate.Add(now.UnixMilli(), req.ExpiryPeriodMillis))
		records = []metarecord.Record{t}
		resp.ExpiryTimestamp = t.ExpirationTimestamp
	}
	resp.ErrorCode = int16(code)
	return records, resp
}

// RemoveExpired removes a batch of expired tokens, and reports whether there are more.
func (all *Table) RemoveExpired(now time.Time) (records []metarecord.Record, more bool) {
	var expired []string
	for _, t := range all.byDigest {
		if isExpired(t, now) {
			expired = append(expired, t.TokenID)
		}
	}
	slices.Sort(expired)
	for _, id := range expired[:min(len(expired), maxExpiredTokensPerPass)] {
		records = append(records, &metarecord.RemoveDelegationTokenRecord{TokenID: id})
	}
	return records, len(expired) > len(records)
}
