// Package output formats what commands print: tables, JSON, YAML and a line of progress.
package output

import (
	"bytes"
	"encoding/json"
	"os"
	"reflect"

	"golang.org/x/term"

	"chancery.example/chancery.git/services/admin/browse"
)

// The values of -o.
const (
	FormatTable = "table"
	FormatWide  = "wide"
	FormatJSON  = "json"
	FormatYAML  = "yaml"
	FormatName  = "name"
	// FormatLine is that of --json instead.
	FormatLine = "line"
)

// IsTerminal reports whether an input or an output is a terminal.
func IsTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// Marshal returns indented JSON that is safe for a terminal, and has no null in place of a list.
func Marshal(data any) ([]byte, error) {
	v := reflect.New(reflect.TypeOf(data))
	v.Elem().Set(reflect.ValueOf(data))
	fillSlices(v)
	var b bytes.Buffer
	encoder := json.NewEncoder(&b)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	err := encoder.Encode(v.Interface())
	return browse.AppendSafeJSON(nil, b.Bytes()), err
}

// fillSlices replaces nil slices by empty ones, so that scripts never find null where they iterate.
func fillSlices(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		fillSlices(v.Elem())
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Field(i).CanSet() {
				fillSlices(v.Field(i))
			}
		}
	case reflect.Slice:
		if v.IsNil() {
			v.Set(reflect.MakeSlice(v.Type(), 0, 0))
		}
		for i := range v.Len() {
			fillSlices(v.Index(i))
		}
	}
}

// Changes is the output of a command with a preview.
type Changes[T any] struct {
	Executed bool `json:"executed"`
	Changes  []T  `json:"changes"`
}
