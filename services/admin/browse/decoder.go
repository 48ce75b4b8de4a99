package browse

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"chancery.example/chancery.git/services/base/lists"
)

// Decoder reads keys or values in a way that the user chose. The zero value tells the format by the bytes' look and by the
// schema that they name. It is safe for concurrent use.
type Decoder struct {
	name   string
	decode func([]byte) (Decoded, error)
}

// Decoders are the choices for a record. Headers are always decoded by their look.
type Decoders struct{ Key, Value Decoder }

// Chosen reports whether one of them is not the automatic decoder.
func (d Decoders) Chosen() bool { return d.Key.decode != nil || d.Value.decode != nil }

// plainDecoders need no schema. The numbers are big-endian, as Kafka's serializers write them.
func plainDecoders() []Decoder {
	order := binary.BigEndian
	return []Decoder{
		{"auto", nil},
		{"text", func(b []byte) (Decoded, error) { return Decoded{Format: Text, Text: string(b)}, nil }},
		{"json", decodeJSON},
		{"hex", func(b []byte) (Decoded, error) { return asHex(b), nil }},
		{"int16", number(2, func(b []byte) string { return strconv.Itoa(int(int16(order.Uint16(b)))) })},
		{"int32", number(4, func(b []byte) string { return strconv.Itoa(int(int32(order.Uint32(b)))) })},
		{"int64", number(8, func(b []byte) string { return strconv.FormatInt(int64(order.Uint64(b)), 10) })},
		{"float", number(4, func(b []byte) string { return floatJSON(math.Float32frombits(order.Uint32(b))) })},
		{"double", number(8, func(b []byte) string { return floatJSON(math.Float64frombits(order.Uint64(b))) })},
		{"uuid", decodeUUID},
	}
}

// DecoderNames lists the decoders that need no .proto files.
func DecoderNames() []string {
	return lists.Map(plainDecoders(), func(d Decoder) string { return d.name })
}

// NewDecoder takes nothing, one of DecoderNames, or the name of a message in protos, which may be nil.
func NewDecoder(name string, protos *Protos) (Decoder, error) {
	if i := slices.Index(DecoderNames(), name); i >= 0 || name == "" {
		return plainDecoders()[max(i, 0)], nil
	}
	if protos == nil {
		return Decoder{}, fmt.Errorf("unknown decoder %q: expected %s, or a message together with its .proto files", name, strings.Join(DecoderNames(), ", "))
	}
	return protos.decoder(name)
}

// apply falls back to the bytes' look, and says why, if they do not fit.
func (d Decoder) apply(b []byte) Decoded {
	if b == nil {
		return Decode(b)
	}
	decoded, err := d.decode(b)
	if err != nil {
		decoded = Decode(b)
		decoded.Err = fmt.Errorf("not %s: %w", d.name, err)
	}
	return decoded
}

func decodeJSON(b []byte) (Decoded, error) {
	if !utf8.Valid(b) {
		return Decoded{}, errors.New("the bytes are not UTF-8")
	}
	return Decoded{Format: JSON, Text: unescapeJSON(string(b))}, json.Unmarshal(b, new(json.RawMessage))
}

func number(size int, format func([]byte) string) func([]byte) (Decoded, error) {
	return func(b []byte) (Decoded, error) {
		if len(b) != size {
			return Decoded{}, fmt.Errorf("the length is %d, expected %d bytes", len(b), size)
		}
		return Decoded{Format: Number, Text: format(b)}, nil
	}
}

// floatJSON writes what JSON has no number for as text.
func floatJSON[F float32 | float64](f F) string {
	text, err := json.Marshal(f)
	if err != nil {
		return strconv.Quote(fmt.Sprint(f))
	}
	return string(text)
}

var uuidText = regexp.MustCompile(`^[[:xdigit:]]{8}(-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}$`)

// decodeUUID takes text, which Kafka's UUIDSerializer writes, and the 16 bytes that many other programs write.
func decodeUUID(b []byte) (Decoded, error) {
	switch {
	case len(b) == 16:
		return Decoded{Format: UUID, Text: formatUUID(b)}, nil
	case uuidText.Match(b):
		return Decoded{Format: UUID, Text: string(b)}, nil
	}
	return Decoded{}, errors.New("expected 16 bytes, or 36 characters with hyphens")
}

func formatUUID(b []byte) string {
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}
