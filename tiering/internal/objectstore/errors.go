package objectstore

import (
	"errors"
	"fmt"
	"strings"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
)

// The kinds of errors; errors.Is tells them apart.
var (
	// ErrNotFound means that the object is not there.
	ErrNotFound = errors.New("not found")
	// ErrThrottled means that the store wants fewer requests.
	ErrThrottled = errors.New("throttled")
	// ErrTransient means that the request may work later: a timeout, a broken connection, a store that is unavailable.
	ErrTransient = errors.New("store is not available")
	// ErrCredentials means that the store denies access with the current credentials. They may be renewed, so it warrants a
	// later retry and an operator's attention.
	ErrCredentials = errors.New("credentials refused")
	// ErrCorrupt means that what is stored, or was to be stored, is not what it should be.
	ErrCorrupt = errors.New("corrupt")
	// ErrRejected means that the store understood the request and will never do it: no such bucket, a bad setting.
	ErrRejected = errors.New("rejected")
	// ErrArchived means that the object exists, but cannot be read until somebody has restored it from the store's archive. It is also an
	// ErrRejected, and has that label in the metrics.
	ErrArchived = fmt.Errorf("%w because the object is archived", ErrRejected)
	// ErrFull means that the store takes no upload until it has more room. It is an ErrRejected in the same way.
	ErrFull = fmt.Errorf("%w because the store is full", ErrRejected)
	// ErrMayBeFull is the ErrFull of a store that does not say so.
	ErrMayBeFull error = mayBeFull{}
	// ErrUnencrypted means that the store was seen to ignore rsm.config.sse. It is an ErrRejected too.
	ErrUnencrypted = fmt.Errorf("%w because the store ignores the encryption that is asked for", ErrRejected)
)

type mayBeFull struct{}

func (mayBeFull) Error() string { return report.UploadsKeepFailing }
func (mayBeFull) Unwrap() error { return ErrFull }

// Error is a failed operation of a store.
type Error struct {
	// Kind is one of the errors above.
	Kind error
	// Op is the operation, as in the metrics: put, get, list, ...
	Op string
	// Key is the object.
	Key string
	// Code is the store's own error code, such as SlowDown; empty if it returned none.
	Code string
	// Err is the cause; it may be nil.
	Err error
}

// Error describes the operation, the object and the failure.
func (e *Error) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s %s: %s", e.Op, e.Key, e.Kind)
	if e.Code != "" {
		fmt.Fprintf(&b, " (%s)", e.Code)
	}
	if e.Err != nil {
		fmt.Fprintf(&b, ": %s", e.Err)
	}
	return b.String()
}

// Unwrap returns the kind and the cause.
func (e *Error) Unwrap() []error {
	if e.Err == nil {
		return []error{e.Kind}
	}
	return []error{e.Kind, e.Err}
}

// KindName returns an error's kind as a metric label: not_found, throttled, transient, credentials, corrupt, rejected;
// "other" for an error of no kind and "none" for nil.
func KindName(err error) string {
	if err == nil {
		return "none"
	}
	for _, k := range [...]struct {
		kind error
		name string
	}{
		{ErrNotFound, "not_found"},
		{ErrThrottled, "throttled"},
		{ErrCredentials, "credentials"},
		{ErrCorrupt, "corrupt"},
		{ErrRejected, "rejected"},
		{ErrTransient, "transient"},
	} {
		if errors.Is(err, k.kind) {
			return k.name
		}
	}
	return "other"
}

// MayRetry reports whether the same request may work later without anybody changing the data.
func MayRetry(err error) bool {
	return errors.Is(err, ErrThrottled) || errors.Is(err, ErrTransient) || errors.Is(err, ErrCredentials)
}

// IsBusy reports whether the store may be asking for fewer requests. Some stores and proxies do so with nothing but the status 503.
func IsBusy(err error) bool {
	return errors.Is(err, ErrThrottled) || errors.Is(err, blob.ErrUnavailable)
}

// IsRefusal reports whether the store has answered that it will not carry a request out.
func IsRefusal(err error) bool {
	if errors.Is(err, ErrTransient) { // Credentials that could not be fetched have both kinds.
		return false
	}
	return errors.Is(err, ErrCredentials) || errors.Is(err, ErrRejected)
}

// FirstFailure returns the first error that is not nil, as among those of a request for several objects.
func FirstFailure(errs []error) error {
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}

// AnyFailed returns the errors of a request for several objects, or nil if there is none among them.
func AnyFailed(errs []error) []error {
	if FirstFailure(errs) == nil {
		return nil
	}
	return errs
}
