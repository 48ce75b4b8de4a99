// Package report defines what Chancery can tell a client beyond Kafka's protocol: lag in seconds, connections, hot partitions and
// the like. A report travels as JSON in a tagged field of DescribeCluster, which Apache Kafka ignores.
//
// It owns the names and the JSON of reports, to which fields may only be added. It must never collect or authorize anything.
package report

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/topicpolicy"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// Tag is the number of the tagged field, far above those that Kafka assigns.
const Tag = 0x43484e

// MaxRequestBytes limits the JSON of a request.
const MaxRequestBytes = 1 << 20

// ErrUnsupported means that the broker is Apache Kafka, or a release without the report.
var ErrUnsupported = errors.New("the broker does not provide this report")

// Kind is the name of a report whose rows have the type T.
type Kind[T any] string

// Query selects rows. Each report says which fields it uses; an empty field selects everything.
type Query struct {
	Groups []string `json:"groups,omitempty"`
	Topics []string `json:"topics,omitempty"`
	// User is the name in a principal: "alice".
	User     string `json:"user,omitempty"`
	ClientID string `json:"client_id,omitempty"`
	// Partitions asks for the lag of each partition.
	Partitions bool `json:"partitions,omitempty"`
	// History asks for the past load of the gateways, or of the object store.
	History bool `json:"history,omitempty"`
	// InUse leaves out the limits of which a tenant uses nothing.
	InUse bool `json:"in_use,omitempty"`
	// ACLDefault asks only for the setting AllowEveryone, which everybody who may list ACLs may know, since it gives them their meaning.
	ACLDefault bool `json:"acl_default,omitempty"`
	// WholeTopics counts the partitions in which a group has no position yet, from their start.
	WholeTopics bool      `json:"whole_topics,omitempty"`
	By          Order     `json:"by,omitempty"`
	Proposal    *Proposal `json:"proposal,omitempty"`
	TenantName  string    `json:"tenant_name,omitempty"`
	// Rule is a proposed rule for topics.
	Rule *topicpolicy.Rule `json:"rule,omitempty"`
	// Preview is a proposed request to the balancer.
	Preview *balance.Preview `json:"preview,omitempty"`
	// Link is the name of a link to another cluster, and ProposedLink one that does not exist yet.
	Link         string       `json:"link,omitempty"`
	ProposedLink *mirror.Link `json:"proposed_link,omitempty"`
	Positions    []Position   `json:"positions,omitempty"`
	Copy         *CopyQuery   `json:"copy,omitempty"`
	Read         *ReplicaRead `json:"read,omitempty"`
	// From and To are the first and the last day, as YYYY-MM-DD in UTC.
	From string `json:"from,omitempty"`
	To   string `json:"to,omitempty"`
	// At selects the newest recovery point that was complete then.
	At      time.Time        `json:"at,omitzero"`
	Restore *ProposedRestore `json:"restore,omitempty"`
	// Limit keeps only the first rows, in any report.
	Limit int `json:"limit,omitempty"`
	// Tenant is set by the gateway, whatever the client sends.
	Tenant tenant.Prefix `json:"tenant,omitempty"`
}

// Selects returns a test for whether a stored name is the tenant's and, unless the list is empty, in the list.
func (q *Query) Selects(names []string) func(name string) bool {
	set := make(map[string]bool, len(names))
	for _, name := range names {
		set[name] = true
	}
	return func(name string) bool { return q.Tenant.Owns(name) && (len(set) == 0 || set[name]) }
}

// Request is the content of the tagged field in a request.
type Request struct {
	Name string `json:"name"`
	Query
}

// Result is the content of the tagged field in a response.
type Result[T any] struct {
	Rows []T `json:"rows"`
	// Omitted counts the rows beyond the query's limit.
	Omitted int `json:"omitted,omitempty"`
	// Missing has a sentence for each part of the cluster that did not answer. The rows come from the others.
	Missing []string `json:"missing,omitempty"`
}

// The endings of those sentences in Result.Missing that mean a fault, unlike an upgrade or a start.
const (
	TimedOut    = "did not answer in time"
	Unreachable = "is unreachable"
)

// Truncate applies a query's limit.
func (r *Result[T]) Truncate(limit int) {
	if limit > 0 && len(r.Rows) > limit {
		r.Omitted += len(r.Rows) - limit
		r.Rows = r.Rows[:limit]
	}
}

// Get asks any broker for the report over the whole cluster; a *kgo.Client is a requestor. A refusal is an errcode error.
func (k Kind[T]) Get(ctx context.Context, broker kmsg.Requestor, q Query) (Result[T], error) {
	var out Result[T]
	if err := get(ctx, broker, string(k), q, &out); err != nil {
		return Result[T]{}, err
	}
	return out, nil
}

// get is the part of Get that need not be compiled for each type of row.
func get(ctx context.Context, broker kmsg.Requestor, name string, q Query, result any) error {
	body, err := json.Marshal(Request{Name: name, Query: q})
	if err != nil {
		return err
	}
	req := kmsg.NewPtrDescribeClusterRequest()
	req.UnknownTags.Set(Tag, body)
	resp, err := req.RequestWith(ctx, broker)
	switch {
	case err != nil:
	case resp.ErrorCode != 0 && resp.ErrorMessage != nil:
		err = errcode.Code(resp.ErrorCode).Errorf("%s", *resp.ErrorMessage)
	case resp.ErrorCode != 0:
		err = errcode.Code(resp.ErrorCode).WithMessage()
	case Field(&resp.UnknownTags) == nil:
		err = ErrUnsupported
	default:
		err = json.Unmarshal(Field(&resp.UnknownTags), result)
	}
	if err != nil {
		return fmt.Errorf("%s report: %w", name, err)
	}
	return nil
}

// Field returns the report's field among a message's tags, or nil.
func Field(tags *kmsg.Tags) (body []byte) {
	tags.Each(func(tag uint32, value []byte) {
		if tag == Tag {
			body = value
		}
	})
	return body
}

// ParseRequest decodes and validates a client's request.
func ParseRequest(body []byte) (r Request, err error) {
	if len(body) > MaxRequestBytes {
		return r, errcode.InvalidRequest.Errorf("The report request has %d bytes; the limit is %d.", len(body), MaxRequestBytes)
	}
	if err := json.Unmarshal(body, &r); err != nil {
		return r, errcode.InvalidRequest.Errorf("The report request is malformed: %v.", err)
	}
	if r.Limit < 0 {
		return r, errcode.InvalidRequest.Errorf("The limit of a report must not be negative, but is %d.", r.Limit)
	}
	switch r.By {
	case "", ByBytes, ByRequests, ByLatency, ByConnections:
		return r, nil
	}
	return r, errcode.InvalidRequest.Errorf("A report cannot be ordered by %.40q; use bytes, requests, latency or connections.", r.By)
}
