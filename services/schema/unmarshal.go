package schema

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	jsonv2 "github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
)

// Unmarshal reads one value of JSON. It keeps numbers exact, as json.Number: 64-bit ids do not survive as floats. Of members with the
// same name the last counts, and half a surrogate pair becomes U+FFFD. The value's strings share the memory of the text.
func Unmarshal(text string) (any, error) { return UnmarshalMembers(text, nil) }

// UnmarshalMembers is like Unmarshal. If the value is an object and wanted is not nil, it leaves out the members that wanted lacks.
func UnmarshalMembers(text string, wanted map[string]bool) (any, error) {
	if !utf8.ValidString(text) {
		return nil, errors.New("expected JSON, and this is not UTF-8")
	}
	tree := jsonTree{text: text, wanted: wanted}
	if err := jsonv2.Unmarshal([]byte(text), &tree, jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true)); err != nil {
		return nil, syntaxError(text)
	}
	return tree.root, nil
}

// syntaxError says why a text is not one value. It asks encoding/json, whose words and offsets the messages for users are built on.
func syntaxError(text string) error {
	// The end of a text is no end of a connection, so those errors are not wrapped.
	switch err := json.NewDecoder(strings.NewReader(text)).Decode(new(json.RawMessage)); {
	case errors.Is(err, io.EOF):
		return errors.New("expected JSON, and this is empty")
	case errors.Is(err, io.ErrUnexpectedEOF):
		return errors.New("expected JSON: it ends before its last bracket or quote")
	case err != nil:
		return fmt.Errorf("expected JSON: %w", err)
	}
	return errors.New("expected JSON: more follows the first value")
}

// jsonTree builds a value from the library's tokens. The library's own trees have floats, and copy each string.
type jsonTree struct {
	text   string
	wanted map[string]bool
	root   any
}

// UnmarshalJSONFrom takes a decoder that reads the tree's text. The decoder refuses more than 10,000 levels, which bounds the recursion.
func (t *jsonTree) UnmarshalJSONFrom(d *jsontext.Decoder) (err error) {
	t.root, err = t.value(d, t.wanted)
	return err
}

func (t *jsonTree) value(d *jsontext.Decoder, wanted map[string]bool) (any, error) {
	switch d.PeekKind() {
	case '{':
		return t.object(d, wanted)
	case '[':
		return t.array(d)
	case '"':
		return t.unquoted(d)
	default:
		return t.scalar(d)
	}
}

// scalar reads a null, a boolean or a number.
func (t *jsonTree) scalar(d *jsontext.Decoder) (any, error) {
	literal, err := t.literal(d)
	switch literal {
	case "null":
		return nil, err
	case "true", "false":
		return literal == "true", err
	}
	return json.Number(literal), err
}

func (t *jsonTree) object(d *jsontext.Decoder, wanted map[string]bool) (any, error) {
	members := map[string]any{}
	if _, err := d.ReadToken(); err != nil {
		return nil, err
	}
	for d.PeekKind() != '}' {
		name, err := t.unquoted(d)
		switch {
		case err != nil:
		case wanted == nil || wanted[name]:
			members[name], err = t.value(d, nil)
		default:
			_, err = d.ReadValue()
		}
		if err != nil {
			return nil, err
		}
	}
	_, err := d.ReadToken()
	return members, err
}

func (t *jsonTree) array(d *jsontext.Decoder) (any, error) {
	items := []any{}
	if _, err := d.ReadToken(); err != nil {
		return nil, err
	}
	for d.PeekKind() != ']' {
		item, err := t.value(d, nil)
		if err != nil {
			return nil, err
		}
		items = append(items, item)
	}
	_, err := d.ReadToken()
	return items, err
}

func (t *jsonTree) unquoted(d *jsontext.Decoder) (string, error) {
	quoted, err := t.literal(d)
	if err != nil {
		return "", err
	}
	if strings.IndexByte(quoted, '\\') < 0 {
		return quoted[1 : len(quoted)-1], nil
	}
	text, _ := jsontext.AppendUnquote(nil, quoted) // It complains only of half a surrogate pair, which it has replaced.
	return string(text), nil
}

// literal returns the next value as the text has it.
func (t *jsonTree) literal(d *jsontext.Decoder) (string, error) {
	raw, err := d.ReadValue()
	end := int(d.InputOffset())
	return t.text[end-len(raw) : end], err
}
