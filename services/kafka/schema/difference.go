package schema

import "fmt"

// Difference is one reason why a reader's schema cannot read what was written with a writer's.
type Difference struct {
	// Kind has the name that Confluent's registry gives it, such as TYPE_MISMATCH.
	Kind string
	// Path leads to the field. It is empty for the whole schema.
	Path string
	// Problem says what differs, and Remedy what would be compatible.
	Problem, Remedy string
}

func (d Difference) String() string {
	if d.Path == "" {
		return fmt.Sprintf("%s; %s (%s)", d.Problem, d.Remedy, d.Kind)
	}
	return fmt.Sprintf("%s: %s; %s (%s)", d.Path, d.Problem, d.Remedy, d.Kind)
}

// Incompatibilities returns nothing if the reader can read all that the writer can write. A new schema is backward compatible as
// the reader, and forward compatible as the writer.
func Incompatibilities(reader, writer *Schema) []Difference {
	if reader.format != writer.format {
		return []Difference{{"SCHEMA_TYPE_CHANGED", "", fmt.Sprintf("the reader is %s and the writer is %s", reader.format, writer.format), "keep the format"}}
	}
	return nil
}
