//go:build !cgo

package clients

import (
	"context"
	"errors"
)

// ErrNoCgo is why this build has no librdkafka.
var ErrNoCgo = errors.New("confluent-kafka-go needs cgo and a C compiler, which this build does without")

// JoinWithConfluent has no client either.
func JoinWithConfluent(context.Context, []string, string, func(map[string][]int32, bool)) (func() error, error) {
	return nil, ErrNoCgo
}

// NewConfluent has no client to give: librdkafka is C.
func NewConfluent() (Client, error) {
	return nil, ErrNoCgo
}
