package browse

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"unicode/utf8"

	"chancery.example/chancery.git/services/schema"
)

// jsonCodec fetches the references only for encoding, since JSON can be read without its schema.
type jsonCodec struct {
	parse func(context.Context) (*schema.Schema, error)
}

func (*jsonCodec) format() Format { return JSONSchema }

func (*jsonCodec) decode(payload []byte) (string, error) {
	if !utf8.Valid(payload) {
		return "", errors.New("the record is not UTF-8")
	}
	var compact bytes.Buffer
	err := json.Compact(&compact, payload)
	return unescapeJSON(compact.String()), err
}

func (c *jsonCodec) encoder(ctx context.Context, _ string) (encodeFunc, error) {
	parsed, err := c.parse(ctx)
	return func(dst, text []byte) ([]byte, error) {
		return append(dst, bytes.TrimSpace(text)...), parsed.Check(text)
	}, err
}
