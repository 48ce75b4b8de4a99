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

// ErrNoReason is the cause when Head got a 404. Its response has no body, so a missing bucket or a proxy looks the same as a
// missing object. Only Get can tell.
var ErrNoReason = errors.New("status 404 without a reason")
