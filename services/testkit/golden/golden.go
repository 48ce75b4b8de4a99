// Package golden pins stored formats with bytes that a release has written, in which all fields differ.
//
// It owns the files in a package's testdata/golden. It must never replace one: what a release has stored has to stay readable.
package golden

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math/bits"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// Format is how one type of record is stored.
type Format[T any] struct {
	// Sample returns the value for a new file. It calls fill with a pointer, and then corrects the fields that cannot have just any
	// value. If it is nil, the value is a T that is filled.
	Sample func(fill func(pointer any)) T
	Encode func(T) []byte
	Decode func([]byte) (T, error)
}

// JSON is the format of a type that is stored with encoding/json.
func JSON[T any]() Format[T] {
	return Format[T]{
		Encode: func(value T) []byte {
			data, _ := json.Marshal(&value) // The comparison shows a failure.
			return data
		},
		Decode: func(data []byte) (value T, err error) {
			err = json.Unmarshal(data, &value)
			return value, err
		},
	}
}

// separator stands between the key and the value of a record.
const separator = " => "

// Join returns the bytes of a record that has a key.
func Join(key, value []byte) []byte { return slices.Concat(key, []byte(separator), value) }

// Split is the inverse of Join.
func Split(data []byte) (key, value []byte) {
	key, value, _ = bytes.Cut(data, []byte(separator))
	return key, value
}

// Check fails unless the bytes in the file of a name decode to the fields that it lists, and encode to the same bytes again.
// With CHANCERY_UPDATE=1 it first writes the file, if that does not exist.
func (f Format[T]) Check(t *testing.T, name string) {
	t.Helper()
	path := filepath.Join("testdata", "golden", name+".txt")
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) && os.Getenv("CHANCERY_UPDATE") == "1" {
		text, err = f.write(path)
	}
	if err != nil {
		t.Errorf("%s: %v; CHANCERY_UPDATE=1 writes the file of a new format", name, err)
		return
	}
	if err := f.compare(string(text)); err != nil {
		t.Errorf("%s: %v", path, err)
	}
}

// compare checks the paragraphs of a file. Each has the quoted bytes, and then a line for each field.
func (f Format[T]) compare(text string) error {
	for paragraph := range strings.SplitSeq(strings.TrimSpace(text), "\n\n") {
		lines := strings.Split(paragraph, "\n")
		stored, err := strconv.Unquote(lines[0])
		if err != nil {
			return err
		}
		value, err := f.Decode([]byte(stored))
		if err != nil {
			return err
		}
		got := fields("", reflect.ValueOf(value))
		for _, want := range lines[1:] {
			if !slices.Contains(got, want) {
				return fmt.Errorf("want %s, got:\n%s", want, strings.Join(got, "\n"))
			}
		}
		if again := f.Encode(value); string(again) != stored {
			return fmt.Errorf("got the bytes %q, want %q", again, stored)
		}
	}
	return nil
}

func (f Format[T]) write(path string) ([]byte, error) {
	text, err := f.describe()
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, err
	}
	return text, os.WriteFile(path, text, 0o644)
}

// describe returns a new file, with as many samples as it takes to tell the booleans apart.
func (f Format[T]) describe() ([]byte, error) {
	var paragraphs [][]byte
	for sample, samples := 0, 1; sample < samples; sample++ {
		filler := &filler{sample: sample}
		var value T
		if f.Sample != nil {
			value = f.Sample(filler.fill)
		} else {
			filler.fill(&value)
		}
		samples = bits.Len(filler.booleans)
		stored := f.Encode(value)
		decoded, err := f.Decode(stored)
		if err != nil {
			return nil, err
		}
		quote := "%+q\n"
		if json.Valid(stored) {
			quote = "%#q\n"
		}
		paragraph := fmt.Appendf(nil, quote, stored)
		for _, line := range fields("", reflect.ValueOf(decoded)) {
			paragraph = fmt.Appendln(paragraph, line)
		}
		paragraphs = append(paragraphs, paragraph)
	}
	return bytes.Join(paragraphs, []byte("\n")), nil
}
