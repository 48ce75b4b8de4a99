// Package kafkaadmin reads and changes a cluster through Kafka's protocol, for the command line and the console. It works with
// any Kafka. It must never print, and never reach a cluster by another way than its client, so that ACLs and tenants hold.
//
// The JSON of its types is a contract. A nil pointer is a value that is unknown. Lists are sorted. A method that returns a list
// together with an error returns the part that succeeded.
package kafkaadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Admin is cheap to create and safe for concurrent use.
type Admin struct {
	client      *kgo.Client
	kadm        *kadm.Client
	directories directories
}

// New wraps a client, which the caller still has to close.
func New(client *kgo.Client) *Admin {
	return &Admin{client: client, kadm: kadm.NewClient(client), directories: directories{byName: map[string]Directory{}}}
}

// Client returns the wrapped client.
func (a *Admin) Client() *kgo.Client { return a.client }

// Error is a refusal with one of Kafka's error codes; errors.Is matches it with the kerr value.
type Error struct {
	Code    *kerr.Error
	Message string
}

func (e *Error) Error() string {
	return fmt.Sprintf("%s (%s)", strings.TrimSuffix(cmp.Or(e.Message, e.Code.Description), "."), e.Code.Message)
}

// Unwrap returns the code.
func (e *Error) Unwrap() error { return e.Code }

func codeError(code int16, message *string) error {
	return withMessage(kerr.ErrorForCode(code), deref(message))
}

func withMessage(err error, message string) error {
	if code, ok := errors.AsType[*kerr.Error](err); ok {
		return &Error{code, message}
	}
	return err
}

// about names the resource that an error is about.
func about(kind, name string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s %q: %w", kind, name, err)
}

// Unsupported reports whether the cluster lacks an API. The client does not export its own error for that.
func Unsupported(err error) bool {
	return err != nil && (errors.Is(err, kerr.UnsupportedVersion) || strings.Contains(err.Error(), "broker is too old"))
}

// explainHidden tells a tenant's user why the cluster seems to lack an API: a listener for tenants does not offer the operator's.
func (a *Admin) explainHidden(ctx context.Context, err error) error {
	if Unsupported(err) && a.TenantOf(ctx, "") != "" {
		return &Error{kerr.ClusterAuthorizationFailed, onlyForOperator}
	}
	return err
}

const onlyForOperator = "this is only for the operator of the cluster, and this user belongs to a tenant"

// sharded sends a request to all nodes that it concerns, and calls each with the responses of those that answer.
func sharded[R kmsg.Response](ctx context.Context, a *Admin, req kmsg.Request, each func(node int32, resp R)) error {
	var errs []error
	for _, shard := range a.client.RequestSharded(ctx, req) {
		if resp, ok := shard.Resp.(R); ok && shard.Err == nil {
			each(shard.Meta.NodeID, resp)
		} else if shard.Err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", kmsg.NameForKey(req.Key()), withMessage(shard.Err, "")))
		}
	}
	return errors.Join(errs...)
}

// detailTimeout bounds the requests for optional details, so that a dead node does not hold up a listing.
const detailTimeout = 5 * time.Second

func deref[T any](p *T) (value T) {
	if p != nil {
		value = *p
	}
	return value
}

// known turns Kafka's negative "unknown" into nil.
func known(n int64) *int64 {
	if n < 0 {
		return nil
	}
	return &n
}

func knownTime(ms int64) *time.Time {
	t := time.UnixMilli(ms).UTC()
	if ms < 0 || t.Year() > 9999 { // JSON has no form for later years
		return nil
	}
	return &t
}

// sum adds two values; the result is unknown if either is.
func sum(a, b *int64) *int64 {
	if a == nil || b == nil {
		return nil
	}
	return new(*a + *b)
}

func sortedKeys[K cmp.Ordered, V any](m map[K]V) []K { return slices.Sorted(maps.Keys(m)) }
