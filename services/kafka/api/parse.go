package api

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"reflect"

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
	if len(body) > math.MaxInt16 && hasLongString(reflect.ValueOf(req)) {
		return errLongString
	}
	// kmsg reads an illegal null as empty, so it shows as a difference when the request is encoded again.
	encoded := req.AppendTo(make([]byte, 0, len(body)))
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

func hasLongString(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.String:
		return v.Len() > math.MaxInt16
	case reflect.Pointer:
		return hasLongString(v.Elem())
	case reflect.Struct:
		for i := range v.NumField() {
			if hasLongString(v.Field(i)) {
				return true
			}
		}
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			return false
		}
		for i := range v.Len() {
			if hasLongString(v.Index(i)) {
				return true
			}
		}
	}
	return false
}
