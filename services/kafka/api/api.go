// Package api is the table of Kafka's APIs: their names and versions, the listeners they belong on, the rights they need,
// and whether a request may be retried. It also measures messages, and builds the error response of any request.
//
// Services bind handlers to the keys of this table and state none of these facts themselves. The package must never know
// how a request is handled.
package api

import (
	"fmt"
	"iter"
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// Listeners is a set of listener types.
type Listeners uint8

// The listener types. Gateways have broker listeners.
const (
	Broker Listeners = 1 << iota
	Controller
)

// never is the FlexibleFrom of an API without flexible versions.
const never = math.MaxInt16

// Spec is one row of the table.
type Spec struct {
	Key int16
	// Name is Kafka's name of the API, as it appears in metrics and logs.
	Name string
	// Min and Max are the lowest and highest supported versions.
	Min, Max int16
	// FlexibleFrom is the first version with compact types and tagged fields.
	FlexibleFrom int16
	// On lists the listener types that may serve the API. A listener advertises only the APIs it has a handler for.
	On Listeners
	// Repeatable means that executing a request twice is the same as once for its client, so a service may resend it after a
	// lost response: it only reads, or names the epoch it is meant for, or wastes no more than a block of ids.
	Repeatable bool
	// Needs is what ACLs must allow.
	Needs Rights
}

// Rights has the operation that a client needs on each resource of a type that its request is about.
type Rights struct {
	TransactionalID, Group, Topic, Cluster acl.Operation
	// OrCluster is an operation on the cluster that suffices instead.
	OrCluster acl.Operation
	// None marks an API that every client may use, as opposed to one whose rights were forgotten.
	None bool
}

// byKey indexes the table; it is never modified.
var byKey = func() (index [kmsg.MaxKey + 1]*Spec) {
	for i := range table {
		index[table[i].Key] = &table[i]
	}
	return index
}()

// Lookup returns the row of an API key, or nil if there is no such API. Callers must not modify it.
func Lookup[K ~int16 | ~int32](key K) *Spec {
	if key < 0 || int(key) >= len(byKey) {
		return nil
	}
	return byKey[key]
}

// On returns the APIs of any of the given listener types, in key order.
func On(listeners Listeners) iter.Seq[*Spec] {
	return func(yield func(*Spec) bool) {
		for _, s := range byKey {
			if s != nil && s.On&listeners != 0 && !yield(s) {
				return
			}
		}
	}
}

// Repeatable reports whether the key is that of a repeatable API.
func Repeatable(key int32) bool {
	s := Lookup(key)
	return s != nil && s.Repeatable
}

// Serves reports whether a version is supported.
func (s *Spec) Serves(version int16) bool { return version >= s.Min && version <= s.Max }

// Flexible reports whether requests of a version have compact types and a header with tagged fields.
func (s *Spec) Flexible(version int16) bool { return version >= s.FlexibleFrom }

// FlexibleResponseHeader reports whether the response header has tagged fields. That of ApiVersions never does, so that a
// client can read it before versions are negotiated.
func (s *Spec) FlexibleResponseHeader(version int16) bool {
	return s.Flexible(version) && kmsg.Key(s.Key) != kmsg.ApiVersions
}

// Advertised returns the API's entry in an ApiVersions response. Like Kafka, it advertises Produce from version 0 although
// the oldest versions are rejected: librdkafka stops compressing otherwise.
func (s *Spec) Advertised() kmsg.ApiVersionsResponseApiKey {
	entry := kmsg.ApiVersionsResponseApiKey{ApiKey: s.Key, MinVersion: s.Min, MaxVersion: s.Max}
	if kmsg.Key(s.Key) == kmsg.Produce {
		entry.MinVersion = 0
	}
	return entry
}

// Decode parses a request body. It fails with UNSUPPORTED_VERSION for an unknown API or version, and with INVALID_REQUEST
// for a malformed body.
func Decode[N int16 | int32](key, version N, body []byte) (kmsg.Request, error) {
	s := Lookup(key)
	if s == nil {
		return nil, errcode.UnsupportedVersion.Errorf("there is no API with key %d", key)
	}
	if version < N(s.Min) || version > N(s.Max) {
		return nil, errcode.UnsupportedVersion.Errorf("%s has no version %d, expected %d to %d", s.Name, version, s.Min, s.Max)
	}
	req := kmsg.RequestForKey(s.Key)
	req.SetVersion(int16(version))
	if err := Parse(req, body); err != nil {
		return nil, errcode.InvalidRequest.Wrap(fmt.Errorf("%s v%d: %w", s.Name, version, err))
	}
	return req, nil
}
