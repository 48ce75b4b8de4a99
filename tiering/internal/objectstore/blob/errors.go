package blob

import "errors"

var (
	// ErrUnsupported is the cause when a refusal may mean that the store lacks a feature that the request uses.
	ErrUnsupported = errors.New("not supported by the store")
	// ErrExists is the cause when a conditional put finds that the object already exists.
	ErrExists = errors.New("the object exists")
	// ErrConflict is the cause when a concurrent request for the same object interfered.
	ErrConflict = errors.New("conflict with a concurrent request")
	// ErrUnavailable is the cause when the answer has the status 503.
	ErrUnavailable = errors.New("service unavailable")
)

// ErrUnanswered means that a store's answer about several keys does not name this one: nobody knows.
var ErrUnanswered = errors.New("the response does not mention the key")

// ErrNoReason is the cause when Head got a 404 or a 400. Its response has no body, so a missing bucket or a proxy looks the same as a
// missing object, and an expired token the same as a missing feature. Only Get can tell.
var ErrNoReason = errors.New("a refusal without a reason")
