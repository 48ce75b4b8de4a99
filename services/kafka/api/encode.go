package api

import (
	"math"
	"reflect"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// AppendResponse encodes a response. No string of the protocol may exceed 32,767 bytes, and kmsg returns nil for one that does.
// A name fits, because Parse has accepted it, but a message that quotes it may not, and is shortened in resp.
// If anything else is too long, nothing is appended, so the receiver fails instead of getting a part.
func AppendResponse(dst []byte, resp kmsg.Response) []byte {
	if encoded := resp.AppendTo(dst); encoded != nil {
		return encoded
	}
	shortenMessages(reflect.ValueOf(resp))
	if encoded := resp.AppendTo(dst); encoded != nil {
		return encoded
	}
	return dst
}

func shortenMessages(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		shortenMessages(v.Elem())
	case reflect.Slice:
		if v.Type().Elem().Kind() != reflect.Struct {
			return
		}
		for i := range v.Len() {
			shortenMessages(v.Index(i))
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if name := v.Type().Field(i).Name; strings.HasSuffix(name, "ErrorMessage") || name == "StatusDetail" {
				shorten(reflect.Indirect(v.Field(i)))
			} else {
				shortenMessages(v.Field(i))
			}
		}
	}
}

func shorten(message reflect.Value) {
	const ellipsis = "..."
	if message.Kind() == reflect.String && message.Len() > math.MaxInt16 {
		start := message.String()[:math.MaxInt16-len(ellipsis)]
		message.SetString(strings.ToValidUTF8(start, "") + ellipsis)
	}
}
