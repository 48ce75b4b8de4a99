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

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/errcode"
)

// Tag is the number of the tagged field, far above those that Kafka assigns.
const Tag = 0x43484e

// ErrUnsupported means that the broker is Apache Kafka, or a release without the report.
var ErrUnsupported = errors.New("the broker does not provide this report")

// Kind is the name of a report that takes a query of the type Q, and whose rows have the type T.
type Kind[Q Querier, T any] string

// Result is the content of the tagged field in a response.
type Result[T any] struct {
	Rows []T `json:"rows"`
	// Omitted counts the rows beyond the query's limit.
	Omitted int `json:"omitted,omitempty"`
	Gaps
}

// Decode reads the JSON of a result.
func (r *Result[T]) Decode(body []byte) error {
	err := json.Unmarshal(body, r)
	r.readSentences()
	return err
}

// Truncate applies a query's limit.
func (r *Result[T]) Truncate(limit int) {
	if limit > 0 && len(r.Rows) > limit {
		r.Omitted += len(r.Rows) - limit
		r.Rows = r.Rows[:limit]
	}
}

// Get asks any broker for the report over the whole cluster; a *kgo.Client is a requestor. A refusal is an errcode error.
func (k Kind[Q, T]) Get(ctx context.Context, broker kmsg.Requestor, q Q) (Result[T], error) {
	var out Result[T]
	if err := get(ctx, broker, string(k), q, out.Decode); err != nil {
		return Result[T]{}, err
	}
	return out, nil
}

// get is the part of Get that need not be compiled for each type of row.
func get(ctx context.Context, broker kmsg.Requestor, name string, q Querier, decode func([]byte) error) error {
	body, err := Encode(name, q)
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
		err = decode(Field(&resp.UnknownTags))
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
