package scram

import (
	"iter"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// Describe answers DescribeUserScramCredentials, with mechanisms and iterations only. A request without users asks for all,
// within tenant.ListsAll.
func Describe[K any](
	q *kmsg.DescribeUserSCRAMCredentialsRequest, asker tenant.Prefix, all iter.Seq2[K, *Credential], find func(user string, mechanism int8) *Credential,
) kmsg.Response {
	mentions := map[string]int{}
	for _, user := range q.Users {
		mentions[user.Name]++
	}
	if len(q.Users) == 0 {
		listsAll := tenant.ListsAll(asker, &q.UnknownTags)
		for _, c := range all {
			if listsAll || tenant.PrefixOf(c.Name) == "" {
				mentions[c.Name] = 1
			}
		}
	}
	resp := kmsg.NewPtrDescribeUserSCRAMCredentialsResponse()
	resp.ErrorMessage = new("")
	for _, user := range slices.Sorted(maps.Keys(mentions)) {
		result := kmsg.DescribeUserSCRAMCredentialsResponseResult{User: user, ErrorMessage: new("")}
		for _, m := range []Mechanism{SHA256, SHA512} {
			if c := find(user, int8(m)); c != nil {
				result.CredentialInfos = append(result.CredentialInfos,
					kmsg.DescribeUserSCRAMCredentialsResponseResultCredentialInfo{Mechanism: c.Mechanism, Iterations: c.Iterations})
			}
		}
		switch {
		case mentions[user] > 1:
			result.ErrorCode = int16(errcode.DuplicateResource)
			result.CredentialInfos = nil
			result.ErrorMessage = new("Cannot describe SCRAM credentials for the same user twice in a single request: " + user)
		case result.CredentialInfos == nil:
			result.ErrorCode = int16(errcode.ResourceNotFound)
			result.ErrorMessage = new("Attempt to describe a user credential that does not exist: " + user)
		}
		resp.Results = append(resp.Results, result)
	}
	return resp
}
