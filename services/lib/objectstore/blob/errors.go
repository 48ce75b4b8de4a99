package blob

import "errors"

var (
	// ErrUnsupported is the cause when a refusal may mean that the store lacks a feature that the request uses.
	ErrUnsupported = errors.New("not supported by the store")
	// ErrExists is the cause when an object was to be made only if there is none, and there is one.
	ErrExists = errors.New("the object exists")
	// ErrConflict is the cause when another request on the same object came between.
	ErrConflict = errors.New("conflict with a concurrent request")
)

// ErrUnanswered means that a store's answer about several keys does not name this one: nobody knows.
var ErrUnanswered = errors.New("the response does not mention the key")
