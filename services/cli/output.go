package cli

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"

	"golang.org/x/term"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/extensions/tenantname"
)

// The values of -o.
const (
	formatTable = "table"
	formatWide  = "wide"
	formatJSON  = "json"
	formatYAML  = "yaml"
	formatName  = "name"
	// formatLine is that of --json instead.
	formatLine = "line"
)

func (s *session) forPeople() bool { return s.format == formatTable || s.format == formatWide }

// print writes data as JSON or YAML, or else the tables. For -o name it writes the first column of the first table.
func (s *session) print(data any, tables ...table) error {
	w := bufio.NewWriter(s.cmd.OutOrStdout())
	switch s.format {
	case formatLine:
		return json.NewEncoder(s.cmd.OutOrStdout()).Encode(data)
	case formatJSON, formatYAML:
		text, err := marshal(data)
		if err == nil && s.format == formatYAML {
			text, err = appendYAML(nil, text)
		}
		if err != nil {
			return err
		}
		_, _ = w.Write(text) // Flush reports it
	case formatName:
		for _, name := range slices.Compact(mapped(tables[0].rows, func(r row) string { return cell(r[0]) })) {
			fmt.Fprintln(w, name)
		}
	default:
		for i, t := range slices.DeleteFunc(tables, func(t table) bool { return len(t.rows) == 0 }) {
			if i > 0 {
				fmt.Fprintln(w)
			}
			t.write(w, s.format == formatWide, s.shownTenants)
		}
	}
	return w.Flush()
}

// list prints items, which err may say are incomplete, and returns err. What is their plural, for when there are none.
func list[T any](s *session, what string, items []T, err error, header string, cells func(T) row) error {
	if len(items) == 0 && err != nil {
		return err
	}
	if len(items) == 0 {
		s.note("No %s.", what)
	}
	return errors.Join(err, s.print(items, tableOf(items, header, cells)))
}

// outcome is the output of a change that has nothing more to tell.
type outcome struct {
	Name   string `json:"name"`
	Status string `json:"status"`
}

// done prints what happened to each name, and returns err, which is about the others.
func (s *session) done(kind, status string, err error, names ...string) error {
	outcomes := mapped(names, func(name string) outcome { return outcome{name, s.status(status)} })
	return list(s, "changes", outcomes, err, kind+" STATUS", func(o outcome) row { return row{tenantname.Name(o.Name), o.Status} })
}

// doneUnless is done for a change that succeeds or fails as a whole. With --json it has one name, and prints no list.
func (s *session) doneUnless(err error, kind, status string, names ...string) error {
	switch {
	case err != nil:
		return err
	case s.port.json:
		return s.print(outcome{names[0], s.status(status)})
	}
	return s.done(kind, status, nil, names...)
}

// note adds a line on standard error to a table.
func (s *session) note(format string, args ...any) {
	if s.forPeople() {
		s.say(format, args...)
	}
}

// say writes a line on standard error, whatever the format.
func (s *session) say(format string, args ...any) {
	fmt.Fprintln(s.cmd.ErrOrStderr(), browse.Escape(tenantname.Textf(format, args...).Show(s.shownTenants)))
}

func (s *session) warn(err error) {
	if err != nil {
		fmt.Fprintln(s.cmd.ErrOrStderr(), "warning:", tenantname.Message(explained{cause: err}.Error()).Show(s.shownTenants))
	}
}

func (s *session) previewNote(executed bool) {
	if !executed && !s.dryRun {
		s.say("This is a preview: nothing was changed. Add --execute to apply it.")
	}
}

func isTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

func marshal(data any) ([]byte, error) {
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
