package rules

import (
	"crypto/sha256"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/delegation"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/principal"
	"chancery.example/chancery.git/services/kafka/saturate"
	"chancery.example/chancery.git/services/lib/metadata"
)

const (
	maxExpiredTokensPerPass = 1000
	// maxTokenPrincipalBytes limits the owner and the renewers of a token together: any authenticated user can create one.
	maxTokenPrincipalBytes = 32767
)

// tokenIndex finds a token's id by a digest of its HMAC; with the HMAC itself as key, lookup times could reveal it.
type tokenIndex map[[sha256.Size]byte]string

func (m *Manager) tokenSecret() delegation.Secret { return delegation.SecretOf(m.settings.Node) }

func (m *Manager) tokenDigest(id string) [sha256.Size]byte {
	return sha256.Sum256(m.tokenSecret().HMAC(id))
}

func (m *Manager) resetTokens() {
	m.tokens = tokenIndex{}
	for id := range m.image.DelegationTokens() {
		m.indexToken(id)
	}
}

// indexToken brings the index in line with the image.
func (m *Manager) indexToken(id string) {
	if m.image.DelegationToken(id) == nil {
		delete(m.tokens, m.tokenDigest(id))
	} else {
		m.tokens[m.tokenDigest(id)] = id
	}
}

func (m *Manager) findToken(hmac []byte) (*delegation.Token, errcode.Code) {
	if m.tokenSecret() == "" {
		return nil, errcode.DelegationTokenAuthDisabled
	}
	if id, ok := m.tokens[sha256.Sum256(hmac)]; ok {
		return m.image.DelegationToken(id), errcode.None
	}
	return nil, errcode.DelegationTokenNotFound
}

// tokenDeadline returns the time after a requested period, which a config caps and defaults.
func (m *Manager) tokenDeadline(requestedMs int64, config string) int64 {
	periodMs := m.settings.Node.Long(config)
	if requestedMs > 0 {
		periodMs = min(periodMs, requestedMs)
	}
	return saturate.Add(m.now.UnixMilli(), periodMs)
}

func (m *Manager) tokenExpired(t *delegation.Token) bool { return m.now.After(delegation.Expiry(t)) }

func mayRenew(t *delegation.Token, requester string) bool {
	return t.Owner == requester || slices.Contains(t.Renewers, requester)
}

func withExpiry(t delegation.Token, timestampMs int64) *delegation.Token {
	t.ExpirationTimestamp = min(timestampMs, t.MaxTimestamp)
	return &t
}

// CreateDelegationToken issues a token. The listener that took the request has checked that the requester may ask for it.
func (m *Manager) CreateDelegationToken(req *kmsg.CreateDelegationTokenRequest, requester string) Decision {
	resp := delegation.NewCreateResponse(req, requester)
	resp.Version = req.Version
	refuse := func(code errcode.Code) Decision {
		resp.ErrorCode = int16(code)
		return Decision{Reply: resp}
	}
	t := withExpiry(delegation.Token{
		TokenID: m.newID().String(), Owner: delegation.Owner(req, requester), Requester: requester, IssueTimestamp: m.now.UnixMilli(),
		MaxTimestamp: m.tokenDeadline(req.MaxLifetimeMillis, "delegation.token.max.lifetime.ms"),
	}, m.tokenDeadline(0, "delegation.token.expiry.time.ms"))
	size := len(t.Owner)
	for _, r := range req.Renewers {
		if r.PrincipalType != "User" {
			return refuse(errcode.InvalidPrincipalType)
		}
		renewer := principal.User(r.PrincipalName)
		t.Renewers, size = append(t.Renewers, renewer), size+len(renewer)
	}
	switch {
	case m.tokenSecret() == "":
		return refuse(errcode.DelegationTokenAuthDisabled)
	case size > maxTokenPrincipalBytes:
		return refuse(errcode.InvalidRequest)
	case m.grant(grants{}, metadata.TokenCharge(t)) != nil:
		return refuse(errcode.PolicyViolation)
	}
	resp.TokenID, resp.HMAC = t.TokenID, m.tokenSecret().HMAC(t.TokenID)
	resp.IssueTimestamp, resp.ExpiryTimestamp, resp.MaxTimestamp = t.IssueTimestamp, t.ExpirationTimestamp, t.MaxTimestamp
	return Decision{Records: []metarecord.Record{t}, Reply: resp}
}

// RenewDelegationToken extends a token, up to its maximum lifetime.
func (m *Manager) RenewDelegationToken(req *kmsg.RenewDelegationTokenRequest, requester string) Decision {
	resp := &kmsg.RenewDelegationTokenResponse{Version: req.Version}
	d := Decision{Reply: resp}
	t, code := m.findToken(req.HMAC)
	switch {
	case t == nil:
	case m.tokenExpired(t):
		code = errcode.DelegationTokenExpired
	case !mayRenew(t, requester):
		code = errcode.DelegationTokenOwnerMismatch
	default:
		t = withExpiry(*t, m.tokenDeadline(req.RenewTimeMillis, "delegation.token.expiry.time.ms"))
		d.Records, resp.ExpiryTimestamp = []metarecord.Record{t}, t.ExpirationTimestamp
	}
	resp.ErrorCode = int16(code)
	return d
}

// ExpireDelegationToken sets a token's expiry, or with a negative period removes the token.
func (m *Manager) ExpireDelegationToken(req *kmsg.ExpireDelegationTokenRequest, requester string) Decision {
	resp := &kmsg.ExpireDelegationTokenResponse{Version: req.Version}
	d := Decision{Reply: resp}
	t, code := m.findToken(req.HMAC)
	switch {
	case t == nil:
	case !mayRenew(t, requester):
		code = errcode.DelegationTokenOwnerMismatch
	case req.ExpiryPeriodMillis < 0:
		d.Records, resp.ExpiryTimestamp = []metarecord.Record{&metarecord.RemoveDelegationTokenRecord{TokenID: t.TokenID}}, m.now.UnixMilli()
	case m.tokenExpired(t):
		code = errcode.DelegationTokenExpired
	default:
		t = withExpiry(*t, saturate.Add(m.now.UnixMilli(), req.ExpiryPeriodMillis))
		d.Records, resp.ExpiryTimestamp = []metarecord.Record{t}, t.ExpirationTimestamp
	}
	resp.ErrorCode = int16(code)
	return d
}

// RemoveExpiredTokens removes a batch of expired tokens, and reports whether there are more.
func (m *Manager) RemoveExpiredTokens() (d Decision, more bool) {
	var expired []string
	for id, t := range m.image.DelegationTokens() {
		if m.tokenExpired(t) {
			expired = append(expired, id)
		}
	}
	slices.Sort(expired)
	for _, id := range expired[:min(len(expired), maxExpiredTokensPerPass)] {
		d.Records = append(d.Records, &metarecord.RemoveDelegationTokenRecord{TokenID: id})
	}
	return d, len(expired) > len(d.Records)
}
