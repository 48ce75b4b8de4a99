package naming

import (
	"bytes"
	"cmp"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// Concerns is a quick test, which is false for most requests that Resolve would leave alone.
func Concerns(key int16, body []byte) bool {
	switch kmsg.Key(key) {
	case kmsg.CreateACLs, kmsg.DescribeACLs, kmsg.DeleteACLs, kmsg.AlterClientQuotas, kmsg.DescribeClientQuotas,
		kmsg.AlterUserSCRAMCredentials, kmsg.DescribeUserSCRAMCredentials, kmsg.CreateDelegationToken, kmsg.DescribeDelegationToken,
		kmsg.AlterConfigs, kmsg.IncrementalAlterConfigs, kmsg.DescribeConfigs:
		return bytes.Contains(body, []byte("@")) || bytes.Contains(body, []byte("_t"))
	}
	return false
}

// Exchange is one request whose names are resolved.
type Exchange struct {
	*Scope
	// Body is the request to go on with. It is unchanged if there is a Refusal.
	Body []byte
	// Refusal, if not nil, fails the whole request. It reveals tenants and users, so it is only for a client that is authorized.
	Refusal error

	// comparisons counts towards maxComparisons.
	comparisons int
	// restore puts the client's spelling into the response, because clients find their results by the names that they have sent.
	restore func(kmsg.Response)
}

// Resolve resolves the names in a request. A name that cannot be resolved fails a request that would store it, and in other
// requests matches nothing. The error is that of a malformed request.
func (s *Scope) Resolve(key, version int16, body []byte) (*Exchange, error) {
	x := &Exchange{Scope: s, Body: body}
	if !s.resolver.Strict && s.resolver.Inside == nil {
		return x, nil
	}
	q, err := api.Decode(key, version, body)
	if err != nil {
		return nil, err
	}
	x.resolve(q)
	if x.Refusal == nil {
		x.Body = q.AppendTo(nil)
	}
	if bytes.Equal(x.Body, body) {
		x.restore = nil
	}
	return x, nil
}

func (x *Exchange) resolve(req kmsg.Request) {
	switch q := req.(type) {
	case *kmsg.CreateACLsRequest:
		x.createACLs(q)
	case *kmsg.DescribeACLsRequest:
		x.describeACLs(q)
	case *kmsg.DeleteACLsRequest:
		x.deleteACLs(q)
	case *kmsg.AlterClientQuotasRequest:
		x.alterQuotas(q)
	case *kmsg.DescribeClientQuotasRequest:
		x.describeQuotas(q)
	case *kmsg.AlterUserSCRAMCredentialsRequest:
		x.alterUsers(q)
	case *kmsg.DescribeUserSCRAMCredentialsRequest:
		x.describeUsers(q)
	case *kmsg.CreateDelegationTokenRequest:
		x.createToken(q)
	case *kmsg.DescribeDelegationTokenRequest:
		x.describeTokens(q)
	case *kmsg.AlterConfigsRequest:
		x.alterConfigs(q)
	case *kmsg.IncrementalAlterConfigsRequest:
		x.incrementalAlterConfigs(q)
	case *kmsg.DescribeConfigsRequest:
		x.describeConfigs(q)
	}
}

// refuse keeps the first error.
func (x *Exchange) refuse(err error) { x.Refusal = cmp.Or(x.Refusal, err) }

// Restores reports whether Restore changes the response.
func (x *Exchange) Restores() bool { return x.restore != nil }

// Restore returns a response body with the names as the client has written them.
func (x *Exchange) Restore(key, version int16, body []byte) ([]byte, error) {
	if x.restore == nil {
		return body, nil
	}
	resp := kmsg.ResponseForKey(key)
	resp.SetVersion(version)
	if err := resp.ReadFrom(body); err != nil {
		return nil, fmt.Errorf("decoding the %s v%d response to restore its names: %w", api.Lookup(key).Name, version, err)
	}
	x.restore(resp)
	return api.AppendResponse(nil, resp), nil
}

// spellings maps each resolved name of a request to the text that the client has written for it.
type spellings map[string]string

// replace puts a resolved name into a request. Two spellings of one name are refused, because they would get only one result.
func (s spellings) replace(field *string, meant string) error {
	if other, seen := s[meant]; seen && other != *field {
		return errcode.InvalidRequest.Errorf("%.200q and %.200q are the same; expected one spelling in a request.", other, *field)
	}
	s[meant] = *field
	*field = meant
	return nil
}

func (s spellings) restore(field *string) { *field = cmp.Or(s[*field], *field) }
