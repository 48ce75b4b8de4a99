package api

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

var (
	errNull       = errors.New("null in a field that is not nullable")
	errLongString = errors.New("a string is longer than 32767 bytes")
)

// Parse reads a body into req, whose version must be set. Like Kafka, and unlike kmsg, it rejects null arrays and byte strings where
// the schema allows none, and strings too long for the non-compact encoding.
func Parse(req kmsg.Request, body []byte) error {
	if err := req.ReadFrom(body); err != nil {
		return err
	}
	// Both show when the request is encoded again: kmsg refuses to write a long string, and has read an illegal null as empty.
	encoded := req.AppendTo(make([]byte, 0, len(body)))
	if encoded == nil {
		return errLongString
	}
	if len(encoded) > len(body) || bytes.HasPrefix(body, encoded) {
		return nil
	}
	flexible := req.IsFlexible()
	for i, b := range encoded {
		switch {
		case b == body[i]:
		case flexible && body[i] == 0 && b == 1, !flexible && body[i] >= 0x80 && bytes.HasPrefix(encoded[i:], []byte{0, 0, 0, 0}):
			return fmt.Errorf("byte %d: %w", i, errNull)
		default:
			// A legal variant, such as a tagged field with its default value. The bytes after it no longer line up.
			return nil
		}
	}
	return nil
}
