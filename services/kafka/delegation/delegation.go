// Package delegation holds the rules of delegation tokens (KIP-48) that gateways and controllers share: a token's HMAC, who may
// send token requests, and how tokens are described. It must never store an HMAC: records have only the token id.
package delegation

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha512"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

// Token is a token as the metadata log holds it.
type Token = metarecord.DelegationTokenRecord

// Secret is the key from which the HMACs of tokens are derived; empty means that tokens are disabled.
type Secret string

// SecretOf returns a node's secret.
func SecretOf(node *configdef.Node) Secret {
	return Secret(configdef.DelegationTokenSecretKey.Of(node))
}

// HMAC returns a token's HMAC. Its base64 form is the token's SCRAM password.
func (s Secret) HMAC(tokenID string) []byte {
	h := hmac.New(sha512.New, []byte(s))
	h.Write([]byte(tokenID))
	return h.Sum(nil)
}

// Expiry returns when a token stops being valid.
func Expiry(t *Token) time.Time { return time.UnixMilli(min(t.ExpirationTimestamp, t.MaxTimestamp)) }

// NewCreateResponse returns a response that names owner and requester, and no token yet.
func NewCreateResponse(q *kmsg.CreateDelegationTokenRequest, requester string) *kmsg.CreateDelegationTokenResponse {
	resp := kmsg.NewPtrCreateDelegationTokenResponse()
	resp.IssueTimestamp = -1
	resp.ExpiryTimestamp = -1
	resp.MaxTimestamp = -1
	resp.TokenRequesterPrincipalType, resp.TokenRequesterPrincipalName = split(requester)
	resp.PrincipalType, resp.PrincipalName = split(Owner(q, requester))
	return resp
}

// Owner returns the principal for whom a token is requested.
func Owner(q *kmsg.CreateDelegationTokenRequest, requester string) string {
	if q.OwnerPrincipalName == nil || *q.OwnerPrincipalName == "" {
		return requester
	}
	return *cmp.Or(q.OwnerPrincipalType, new(string)) + ":" + *q.OwnerPrincipalName
}

func split(principal string) (kind, name string) {
	kind, name, _ = strings.Cut(principal, ":")
	return kind, name
}

// NotAllowed returns the response to a token request from a client that has not authenticated, or did so with a token. It returns
// nil for requests of other APIs.
func NotAllowed(req kmsg.Request, requester string) kmsg.Response {
	const code = int16(errcode.DelegationTokenRequestNotAllowed)
	switch q := req.(type) {
	case *kmsg.CreateDelegationTokenRequest:
		resp := NewCreateResponse(q, requester)
		resp.Version = q.Version
		resp.ErrorCode = code
		return resp
	case *kmsg.RenewDelegationTokenRequest:
		return &kmsg.RenewDelegationTokenResponse{Version: q.Version, ErrorCode: code, ExpiryTimestamp: -1}
	case *kmsg.ExpireDelegationTokenRequest:
		return &kmsg.ExpireDelegationTokenResponse{Version: q.Version, ErrorCode: code, ExpiryTimestamp: -1}
	case *kmsg.DescribeDelegationTokenRequest:
		return &kmsg.DescribeDelegationTokenResponse{Version: q.Version, ErrorCode: code}
	}
	return nil
}

// Describe returns the tokens that one of the request's principals owns, requested or may renew; all tokens for a null list.
// The authorizer then removes those that the client may not see.
func (s Secret) Describe(q *kmsg.DescribeDelegationTokenRequest, tokens iter.Seq2[string, *Token]) *kmsg.DescribeDelegationTokenResponse {
	resp := kmsg.NewPtrDescribeDelegationTokenResponse()
	if s == "" {
		resp.ErrorCode = int16(errcode.DelegationTokenAuthDisabled)
		return resp
	}
	owners := make(map[string]bool, len(q.Owners))
	for _, o := range q.Owners {
		owners[o.PrincipalType+":"+o.PrincipalName] = true
	}
	wanted := func(principal string) bool { return q.Owners == nil || owners[principal] }
	for id, t := range tokens {
		if !wanted(t.Owner) && !wanted(t.Requester) && !slices.ContainsFunc(t.Renewers, wanted) {
			continue
		}
		d := kmsg.DescribeDelegationTokenResponseTokenDetail{
			TokenID: id, HMAC: s.HMAC(id), IssueTimestamp: t.IssueTimestamp, ExpiryTimestamp: t.ExpirationTimestamp, MaxTimestamp: t.MaxTimestamp,
		}
		d.PrincipalType, d.PrincipalName = split(t.Owner)
		d.TokenRequesterPrincipalType, d.TokenRequesterPrincipalName = split(t.Requester)
		for _, renewer := range t.Renewers {
			kind, name := split(renewer)
			d.Renewers = append(d.Renewers, kmsg.DescribeDelegationTokenResponseTokenDetailRenewer{PrincipalType: kind, PrincipalName: name})
		}
		resp.TokenDetails = append(resp.TokenDetails, d)
	}
	slices.SortFunc(resp.TokenDetails, func(a, b kmsg.DescribeDelegationTokenResponseTokenDetail) int {
		return cmp.Or(cmp.Compare(a.IssueTimestamp, b.IssueTimestamp), cmp.Compare(a.TokenID, b.TokenID))
	})
	return resp
}
