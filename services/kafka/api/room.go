package api

import (
	"bytes"
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/errcode"
)

// maxResponseCost bounds a response whose receiver has set no limit.
const maxResponseCost = 256 << 20

// SizeOf returns the size of a decoded message, or of a part of one, in the version that has the most fields. What entries share
// counts each time, so it stops counting once the encoding exceeds limitBytes.
func SizeOf(part any, limitBytes int64) Size {
	var z Size
	z.add(reflect.ValueOf(part), limitBytes)
	return z
}

func (z *Size) add(v reflect.Value, limitBytes int64) {
	const lengthBytes = 2
	switch v.Kind() {
	case reflect.Pointer:
		if v.IsNil() {
			z.EncodedBytes += lengthBytes
			return
		}
		z.DecodedBytes += int64(v.Type().Elem().Size())
		z.add(v.Elem(), limitBytes)
	case reflect.Struct:
		for i := range v.NumField() {
			z.add(v.Field(i), limitBytes)
		}
	case reflect.String:
		z.DecodedBytes += int64(v.Len())
		z.EncodedBytes += lengthBytes + int64(v.Len())
	case reflect.Slice:
		z.EncodedBytes += 2 * lengthBytes
		z.addElements(v, limitBytes)
	case reflect.Map: // tagged fields
		z.EncodedBytes++
		if v.Len() > 0 {
			for _, value := range v.Seq2() {
				z.add(value, limitBytes)
			}
		}
	default:
		z.EncodedBytes += int64(v.Type().Size())
	}
}

func (z *Size) addElements(list reflect.Value, limitBytes int64) {
	n := int64(list.Len())
	element := list.Type().Elem()
	if element.Size() == 1 {
		z.EncodedBytes += n
		return
	}
	z.Entries += n
	z.DecodedBytes += n * int64(element.Size())
	if kind := element.Kind(); kind != reflect.Struct && kind != reflect.String {
		z.EncodedBytes += n * int64(element.Size())
		return
	}
	for i := 0; i < list.Len() && z.EncodedBytes <= limitBytes; i++ {
		z.add(list.Index(i), limitBytes)
	}
}

// Room is the memory that the receiver of a response has set aside for it, as a Size.ResponseCost.
type Room struct {
	// LimitBytes is 0 if the receiver has not said.
	LimitBytes int64
	takenBytes int64
}

func (r *Room) limit() int64 {
	if r.LimitBytes > 0 {
		return r.LimitBytes
	}
	return maxResponseCost
}

// Take counts an entry of a response that is being built. After false the builder should stop: Encode will not send the response.
func (r *Room) Take(entry any) bool {
	r.takenBytes += SizeOf(entry, r.limit()).ResponseCost()
	return r.takenBytes <= r.limit()
}

// Encode encodes a response that fits. Of a larger one it returns the least that it needs, so that the receiver can ask again with
// more room; or an error, if the receiver has set no limit.
func (r *Room) Encode(resp kmsg.Response) (body []byte, neededBytes int64, err error) {
	z := SizeOf(resp, r.limit())
	switch needed := max(z.ResponseCost(), r.takenBytes); {
	case needed <= r.limit():
		return AppendResponse(make([]byte, 0, z.EncodedBytes), resp), 0, nil
	case r.LimitBytes > 0:
		return nil, needed, nil
	}
	return nil, 0, TooLarge(maxResponseCost)
}

// TooLarge is the error for a request that needs more memory than one request may have. The code is what Kafka's controller answers
// to an excessively large batch.
func TooLarge(limitBytes int64) error {
	return errcode.PolicyViolation.Errorf("The request and its response need more than %d MiB of memory. Ask for less at a time.", limitBytes>>20)
}

// Refusal returns the error response to a request body. It returns nil if the body is malformed, or if the response has no place
// for the error and would pass for an empty result.
func (s *Spec) Refusal(version int16, body []byte, err error) kmsg.Response {
	q, malformed := Decode(s.Key, version, body)
	if malformed != nil {
		return nil
	}
	short, malformed := Decode(s.Key, version, s.Abridge(version, body))
	if malformed != nil {
		return nil
	}
	if bytes.Equal(ErrorResponse(short, errcode.Of(err).Err()).AppendTo(nil), ErrorResponse(short, nil).AppendTo(nil)) {
		return nil
	}
	return ErrorResponse(q, err)
}
