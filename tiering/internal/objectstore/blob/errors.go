package blob

import "errors"

var (
	// ErrUnsupported is the cause when a refusal may mean that the store lacks a feature that the request uses.
	ErrUnsupported = errors.New("not supported by the store")
	// ErrExists is the cause when a conditional put finds that the object already exists.
	ErrExists = errors.New("the object exists")
	// ErrConflict is the cause when a concurrent request for the same object interfered.
	ErrConflict = errors.New("conflict with a concurrent request")
)

// ErrUnanswered means that a store's answer about several keys does not name this one: nobody knows.
var ErrUnanswered = errors.New("the response does not mention the key")
