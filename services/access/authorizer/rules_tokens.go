package authorizer

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/delegation"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// createDelegationToken needs a right only for a token that somebody else will own. A token has no groups, so the members of a group
// to which an ACL denies something get none of their own: it would be a way round that ACL.
func (a *Access) createDelegationToken(q *kmsg.CreateDelegationTokenRequest) Decision {
	switch owner := delegation.Owner(q, a.client.Principal); {
	case owner != a.client.Principal:
		if a.demand(acl.CreateTokens, acl.User, owner) {
			return Decision{}
		}
	case a.super || !a.image.ACLIndex().DeniesGroupOf(&a.subject):
		return Decision{}
	}
	resp := delegation.NewCreateResponse(q, a.client.Principal)
	resp.Version = q.Version
	resp.ErrorCode = int16(errcode.DelegationTokenAuthorizationFailed)
	return Decision{Response: resp}
}

func (a *Access) describeDelegationToken(*kmsg.DescribeDelegationTokenRequest) Decision {
	return amending(Decision{}, func(r *kmsg.DescribeDelegationTokenResponse) {
		r.TokenDetails = slices.DeleteFunc(r.TokenDetails, func(t kmsg.DescribeDelegationTokenResponseTokenDetail) bool { return !a.seesToken(t.TokenID) })
	})
}

// seesToken looks the token up in the image, because older versions of the response do not name its requester.
func (a *Access) seesToken(id string) bool {
	if a.may(acl.Describe, acl.DelegationToken, id) {
		return true
	}
	t := a.image.DelegationToken(id)
	me := a.client.Principal
	return t != nil && (t.Owner == me || t.Requester == me || slices.Contains(t.Renewers, me) || a.may(acl.DescribeTokens, acl.User, t.Owner))
}
