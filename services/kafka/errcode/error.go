package errcode

import (
	"errors"
	"fmt"
)

// Error is an expected failure that is reported to a client: a Kafka error code and a message.
type Error struct {
	Code Code
	// Text goes to the client where the response has room for it; empty means Code.Message().
	Text string
	// Cause is for logs only; it never reaches a client.
	Cause error
}

// Error returns the code's name and the text.
func (e *Error) Error() string {
	s := e.Code.Name()
	if e.Text != "" {
		s += ": " + e.Text
	}
	if e.Cause != nil {
		s += ": " + e.Cause.Error()
	}
	return s
}

// Unwrap returns the cause, which may be nil.
func (e *Error) Unwrap() error { return e.Cause }

// Is makes errors.Is match any Error of the same code.
func (e *Error) Is(target error) bool {
	var t *Error
	return errors.As(target, &t) && t.Code == e.Code
}

// Err returns an error with the code's default message, or nil for None.
func (c Code) Err() error {
	if c == None {
		return nil
	}
	return &Error{Code: c}
}

// WithMessage returns an error whose text is the code's default message, for responses in which Kafka spells it out.
func (c Code) WithMessage() error {
	if c == None {
		return nil
	}
	return &Error{Code: c, Text: c.Message()}
}

// Errorf returns an error with the code and a message for the client.
func (c Code) Errorf(format string, args ...any) error {
	return &Error{Code: c, Text: fmt.Sprintf(format, args...)}
}

// Wrap returns an error with the code and a cause that only logs will show.
func (c Code) Wrap(cause error) error { return &Error{Code: c, Cause: cause} }

// Of finds the code of an error: None for nil, UnknownServerError for an error that carries none.
func Of(err error) Code {
	if err == nil {
		return None
	}
	var e *Error
	if errors.As(err, &e) {
		return e.Code
	}
	return UnknownServerError
}

// Fields returns the code and the message of a response for an error, which may be nil.
func Fields(err error) (int16, *string) {
	if err == nil {
		return 0, nil
	}
	return int16(Of(err)), new(Text(err))
}

// Text returns the message that a client gets with err's code: the error's own text, or the code's default message.
// An error without a code has UnknownServerError's message, so that internals do not leak.
func Text(err error) string {
	var e *Error
	if errors.As(err, &e) && e.Text != "" {
		return e.Text
	}
	return Of(err).Message()
}
