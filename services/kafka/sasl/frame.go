package sasl

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// request is a frame whose header has been read.
type request struct {
	*api.Spec
	version       int16
	correlationID int32
	body          []byte
}

func parseHeader(frame []byte) (request, error) {
	b := kbin.Reader{Src: frame}
	r := request{Spec: api.Lookup(b.Int16()), version: b.Int16(), correlationID: b.Int32()}
	b.NullableString() // the client id
	if r.Spec != nil && r.Serves(r.version) && r.Flexible(r.version) {
		for tags := b.Uvarint(); tags > 0 && b.Ok(); tags-- {
			b.Uvarint()
			b.Span(int(b.Uvarint()))
		}
	}
	if r.Spec == nil || !b.Ok() {
		return r, errors.New("not a Kafka request; check the client's security.protocol")
	}
	r.body = b.Src
	return r, nil
}

func (r request) is(key kmsg.Key) bool { return r.Key == key.Int16() }

func (r request) decode() (kmsg.Request, error) { return api.Decode(r.Key, r.version, r.body) }

func (r request) reply(resp kmsg.Response) []byte {
	b := kbin.AppendInt32(nil, r.correlationID)
	if r.FlexibleResponseHeader(r.version) {
		b = append(b, 0)
	}
	resp.SetVersion(r.version)
	return api.AppendResponse(b, resp)
}

// IllegalState returns the response to a SaslHandshake or SaslAuthenticate request that is not part of a login.
func IllegalState(req kmsg.Request) kmsg.Response {
	return api.ErrorResponse(req, errcode.IllegalSaslState.Errorf("SaslAuthenticate request received after successful authentication"))
}
