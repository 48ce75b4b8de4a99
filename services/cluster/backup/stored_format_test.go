package backup

import (
	"testing"

	"chancery.example/chancery.git/services/testkit/golden"
)

func TestStoredFormats(t *testing.T) {
	for name, empty := range map[string]func() Content{
		"metadata":  func() Content { return new(Metadata) },
		"inventory": func() Content { return new(Inventory) },
	} {
		golden.Format[Content]{
			Sample: func(fill func(any)) Content {
				c := empty()
				fill(c)
				return c
			},
			Encode: func(c Content) []byte {
				data, _ := Encode(c)
				return data
			},
			Decode: func(data []byte) (Content, error) {
				c := empty()
				return c, decode(data, c)
			},
		}.Check(t, name)
	}
}
