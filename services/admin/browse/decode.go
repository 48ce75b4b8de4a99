package browse

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"slices"
	"unicode/utf8"
)

// Format is what a key, value or header turned out to be.
type Format string

// The formats. Hex is everything that is none of the others.
const (
	Null       Format = "null"
	Text       Format = "text"
	Hex        Format = "hex"
	JSON       Format = "json"
	Avro       Format = "avro"
	Protobuf   Format = "protobuf"
	JSONSchema Format = "json-schema"
	Internal   Format = "internal"
	Number     Format = "number"
	UUID       Format = "uuid"
)

// Decoded is a key, value or header in readable form.
type Decoded struct {
	Format Format
	// Text is JSON if Structured. Pass it through Escape before showing it.
	Text string
	// SchemaID or SchemaGUID is set if a schema registry was asked.
	SchemaID   int32
	SchemaGUID string
	// Err says why the bytes could not be decoded with the schema that they name, or with the chosen decoder.
	Err error
}

// Structured reports whether Text is JSON.
func (d Decoded) Structured() bool {
	return d.Format != Null && d.Format != Text && d.Format != Hex && d.Format != UUID
}

// Decode tells the format of bytes by their look. Only objects and arrays count as JSON, so the key 42 is text.
func Decode(b []byte) Decoded {
	switch trimmed := bytes.TrimSpace(b); {
	case b == nil:
		return Decoded{Format: Null}
	case !isText(b):
		return asHex(b)
	case len(trimmed) > 0 && (trimmed[0] == '{' || trimmed[0] == '[') && json.Valid(b):
		return Decoded{Format: JSON, Text: unescapeJSON(string(b))}
	}
	return Decoded{Format: Text, Text: string(b)}
}

func asHex(b []byte) Decoded { return Decoded{Format: Hex, Text: hex.EncodeToString(b)} }

// isText excludes the lowest control characters, because small binary integers are valid UTF-8.
func isText(b []byte) bool {
	return !slices.ContainsFunc(b, func(c byte) bool { return c < '\a' }) && utf8.Valid(b)
}
