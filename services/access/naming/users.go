package naming

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// userToStore resolves the name of a user who gets a password or a token.
func (x *Exchange) userToStore(in place, written string) string {
	meant, err := x.resolverFor(in)(tenantname.User, written)
	x.refuse(err)
	if meant != written && (meant == "" || tenant.IsPrefix(meant)) {
		x.refuse(errcode.InvalidRequest.Errorf("%q names no user: expected a name after the tenant.", written))
	}
	return meant
}

// userToFind resolves the name of a user who is looked up or deleted.
func (x *Exchange) userToFind(in place, written string) string {
	meant, _ := x.resolverFor(in)(tenantname.User, written) // After an error the name is unchanged, and matches nothing.
	return meant
}

func (x *Exchange) alterUsers(q *kmsg.AlterUserSCRAMCredentialsRequest) {
	written := spellings{}
	for i, d := range q.Deletions {
		x.refuse(written.replace(&q.Deletions[i].Name, x.userToFind(inUsers, d.Name)))
	}
	for i, u := range q.Upsertions {
		x.refuse(written.replace(&q.Upsertions[i].Name, x.userToStore(inUsers, u.Name)))
	}
	x.restore = func(resp kmsg.Response) {
		results := resp.(*kmsg.AlterUserSCRAMCredentialsResponse).Results
		for i := range results {
			written.restore(&results[i].User)
		}
	}
}

func (x *Exchange) describeUsers(q *kmsg.DescribeUserSCRAMCredentialsRequest) {
	written := spellings{}
	for i, u := range q.Users {
		x.refuse(written.replace(&q.Users[i].Name, x.userToFind(inUsers, u.Name)))
	}
	x.restore = func(resp kmsg.Response) {
		results := resp.(*kmsg.DescribeUserSCRAMCredentialsResponse).Results
		for i := range results {
			written.restore(&results[i].User)
		}
	}
}

func (x *Exchange) createToken(q *kmsg.CreateDelegationTokenRequest) {
	if owner := q.OwnerPrincipalName; owner != nil {
		x.refuse(x.checkUnambiguous(inTokens, *owner))
		*owner = x.userToStore(inTokens, *owner)
	}
	for i, r := range q.Renewers {
		q.Renewers[i].PrincipalName = x.userToStore(inTokens, r.PrincipalName)
	}
}

func (x *Exchange) describeTokens(q *kmsg.DescribeDelegationTokenRequest) {
	for i, owner := range q.Owners {
		q.Owners[i].PrincipalName = x.userToFind(inTokens, owner.PrincipalName)
	}
}
