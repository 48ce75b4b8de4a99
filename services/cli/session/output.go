package session

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/extensions/tenantname"
)

// ForPeople reports whether the output is a table.
func (s *Session) ForPeople() bool {
	return s.Format == output.FormatTable || s.Format == output.FormatWide
}

// Print writes data as JSON or YAML, or else the tables. For -o name it writes the first column of the first table.
func (s *Session) Print(data any, tables ...output.Table) error {
	w := bufio.NewWriter(s.Cmd.OutOrStdout())
	switch s.Format {
	case output.FormatLine:
		return json.NewEncoder(s.Cmd.OutOrStdout()).Encode(data)
	case output.FormatJSON, output.FormatYAML:
		text, err := output.Marshal(data)
		if err == nil && s.Format == output.FormatYAML {
			text, err = output.AppendYAML(nil, text)
		}
		if err != nil {
			return err
		}
		_, _ = w.Write(text) // Flush reports it
	case output.FormatName:
		for _, name := range slices.Compact(output.Map(tables[0].Rows, func(r output.Row) string { return output.Cell(r[0]) })) {
			fmt.Fprintln(w, name)
		}
	default:
		for i, t := range slices.DeleteFunc(tables, func(t output.Table) bool { return len(t.Rows) == 0 }) {
			if i > 0 {
				fmt.Fprintln(w)
			}
			t.Write(w, s.Format == output.FormatWide, s.ShownTenants)
		}
	}
	return w.Flush()
}

// List prints items, which err may say are incomplete, and returns err. What is their plural, for when there are none.
func List[T any](s *Session, what string, items []T, err error, header string, cells func(T) output.Row) error {
	if len(items) == 0 && err != nil {
		return err
	}
	if len(items) == 0 {
		s.Note("No %s.", what)
	}
	return errors.Join(err, s.Print(items, output.TableOf(items, header, cells)))
}

// Outcome is the output of a change that has nothing more to tell.
type Outcome struct {
	Name   string `json:"name"`
	Status string `json:"status"`
}

// Done prints what happened to each name, and returns err, which is about the others.
func (s *Session) Done(kind, status string, err error, names ...string) error {
	outcomes := output.Map(names, func(name string) Outcome { return Outcome{name, s.Status(status)} })
	return List(s, "changes", outcomes, err, kind+" STATUS", func(o Outcome) output.Row { return output.Row{tenantname.Name(o.Name), o.Status} })
}

// DoneUnless is Done for a change that succeeds or fails as a whole. With --json it has one name, and prints no list.
func (s *Session) DoneUnless(err error, kind, status string, names ...string) error {
	switch {
	case err != nil:
		return err
	case s.Port.JSON:
		return s.Print(Outcome{names[0], s.Status(status)})
	}
	return s.Done(kind, status, nil, names...)
}

// Note adds a line on standard error to a table.
func (s *Session) Note(format string, args ...any) {
	if s.ForPeople() {
		s.Say(format, args...)
	}
}

// Say writes a line on standard error, whatever the format.
func (s *Session) Say(format string, args ...any) {
	fmt.Fprintln(s.Cmd.ErrOrStderr(), browse.Escape(tenantname.Textf(format, args...).Show(s.ShownTenants)))
}

// Warn shows an error, if there is one, as a warning on standard error.
func (s *Session) Warn(err error) {
	if err != nil {
		fmt.Fprintln(s.Cmd.ErrOrStderr(), "warning:", tenantname.Message(explained{cause: err}.Error()).Show(s.ShownTenants))
	}
}

// PreviewNote says that nothing was changed, unless something was or a dry run says so itself.
func (s *Session) PreviewNote(executed bool) {
	if !executed && !s.DryRun {
		s.Say("This is a preview: nothing was changed. Add --execute to apply it.")
	}
}

// WarnMissing warns of the parts of the cluster that a report leaves out.
func (s *Session) WarnMissing(sentences []string) {
	s.Warn(errors.Join(output.Map(sentences, errors.New)...))
}
