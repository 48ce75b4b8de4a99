package listener

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/api"
)

// minHeaderBytes is the size of the shortest header: key, version, correlation id and client id.
const minHeaderBytes = 10

var errMalformed = errors.New("malformed request")

// header is the header of a request.
type header struct {
	key, version  int16
	correlationID int32
	clientID      *string
}

// parseHeader returns the header and body of a request. A version that is not served is an error, except for ApiVersions.
func (l *Listener) parseHeader(frame []byte) (header, []byte, error) {
	b := kbin.Reader{Src: frame}
	h := header{key: b.Int16(), version: b.Int16(), correlationID: b.Int32()}
	switch a := l.apis[h.key]; {
	case !b.Ok():
		return h, nil, errMalformed
	case a == nil:
		return h, nil, fmt.Errorf("API %d is not served on this listener", h.key)
	case a.Serves(h.version):
		h.clientID = b.NullableString()
		if a.Flexible(h.version) {
			for n := b.Uvarint(); n > 0 && b.Ok(); n-- {
				b.Uvarint()
				b.Span(int(b.Uvarint()))
			}
		}
	case kmsg.Key(h.key) == kmsg.ApiVersions:
		return h, nil, nil
	default:
		return h, nil, fmt.Errorf("%s has no version %d", kmsg.NameForKey(h.key), h.version)
	}
	if !b.Ok() {
		return h, nil, errMalformed
	}
	return h, b.Src, nil
}

// parse reads a request. ApiVersions in a version that is not served gives none.
func (l *Listener) parse(frame []byte) (header, kmsg.Request, []byte, error) {
	h, body, err := l.parseHeader(frame)
	if err != nil || !l.apis[h.key].Serves(h.version) {
		return h, nil, nil, err
	}
	req := kmsg.RequestForKey(h.key)
	req.SetVersion(h.version)
	if err := req.ReadFrom(body); err != nil {
		return h, nil, nil, fmt.Errorf("%s: %w: %w", kmsg.NameForKey(h.key), errMalformed, err)
	}
	return h, req, body, nil
}

// response returns the header of a response.
func response(h header) []byte {
	b := binary.BigEndian.AppendUint32(nil, uint32(h.correlationID))
	if api.Lookup(h.key).FlexibleResponseHeader(h.version) {
		b = append(b, 0)
	}
	return b
}

// hostOf formats an address of 4 or 16 bytes.
func hostOf(address []byte) (string, bool) {
	a, ok := netip.AddrFromSlice(address)
	return a.Unmap().String(), ok
}
