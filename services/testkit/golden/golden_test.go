package golden

import (
	"encoding/binary"
	"testing"
)

// inOrder stores the fields in the order of their declaration.
func inOrder[T any]() Format[T] {
	return Format[T]{
		Encode: func(value T) []byte {
			data, _ := binary.Append(nil, binary.BigEndian, value)
			return data
		},
		Decode: func(data []byte) (value T, err error) {
			_, err = binary.Decode(data, binary.BigEndian, &value)
			return value, err
		},
	}
}

func TestSwappedFieldsAreNoticed(t *testing.T) {
	type released struct {
		A, B    int32
		X, Y, Z bool
	}
	type numbers struct {
		B, A    int32
		X, Y, Z bool
	}
	type booleans struct {
		A, B    int32
		Z, Y, X bool
	}
	text, err := inOrder[released]().describe()
	if err != nil {
		t.Fatal(err)
	}
	if err := inOrder[released]().compare(string(text)); err != nil {
		t.Errorf("the same struct: got %v, want no error", err)
	}
	if inOrder[numbers]().compare(string(text)) == nil {
		t.Error("swapped numbers: got no error, want one")
	}
	if inOrder[booleans]().compare(string(text)) == nil {
		t.Error("swapped booleans: got no error, want one")
	}
}
