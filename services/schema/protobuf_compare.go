package schema

import (
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
)

func (c *comparison) protoFiles(r, w protoreflect.FileDescriptor) (found []Difference) {
	if r.Package() != w.Package() {
		found = changed("PACKAGE_CHANGED", "the package", `"`+r.Package()+`"`, `"`+w.Package()+`"`, "keep the package")
	}
	return append(found, c.protoScopes(r, w)...)
}

// protoScopes compares every message, since a record can be any of them.
func (c *comparison) protoScopes(r, w scope) (found []Difference) {
	for _, written := range all(w.Messages()) {
		var inner []Difference
		switch read := r.Messages().ByName(written.Name()); {
		case written.IsMapEntry():
		case read == nil:
			inner = differ("MESSAGE_REMOVED", "keep the message, even if it is no longer used", "only the writer has the message")
		default:
			inner = append(c.protoMessages(read, written), c.protoScopes(read, written)...)
		}
		found = append(found, under(string(written.Name()), inner)...)
	}
	return found
}

func (c *comparison) protoMessages(r, w protoreflect.MessageDescriptor) []Difference {
	return c.once(r, w, func() (found []Difference) {
		for _, written := range all(w.Fields()) {
			var inner []Difference
			switch read := r.Fields().ByNumber(written.Number()); {
			case read != nil:
				inner = c.protoFields(read, written)
			case written.Cardinality() == protoreflect.Required:
				inner = differ("REQUIRED_FIELD_REMOVED", "keep the field", "only the writer has the required field %d", written.Number())
			}
			if oneof := oneofOf(written); oneof != nil {
				if kept := r.Oneofs().ByName(oneof.Name()); kept != nil && kept.Fields().ByNumber(written.Number()) == nil {
					inner = differ("ONEOF_FIELD_REMOVED", "keep the field there", "only the writer has field %d in the oneof %s", written.Number(), oneof.Name())
				}
			}
			found = append(found, under(string(written.Name()), inner)...)
		}
		for _, read := range all(r.Fields()) {
			if read.Cardinality() == protoreflect.Required && w.Fields().ByNumber(read.Number()) == nil {
				found = append(found, under(string(read.Name()),
					differ("REQUIRED_FIELD_ADDED", "make it optional", "only the reader has the required field %d", read.Number()))...)
			}
		}
		for _, oneof := range all(r.Oneofs()) {
			found = append(found, under(string(oneof.Name()), protoOneof(oneof, w))...)
		}
		return found
	})
}

// protoOneof finds fields that the writer can set together, and of which the reader would keep only one.
func protoOneof(r protoreflect.OneofDescriptor, w protoreflect.MessageDescriptor) []Difference {
	var moved []string
	stayed := false
	for _, read := range all(r.Fields()) {
		if written := w.Fields().ByNumber(read.Number()); written != nil && oneofOf(written) == nil {
			moved = append(moved, string(read.Name()))
		} else if written != nil {
			stayed = true
		}
	}
	const remedy = "move only a single field into a new oneof, or add fields with new numbers"
	switch {
	case len(moved) > 1:
		return differ("MULTIPLE_FIELDS_MOVED_TO_ONEOF", remedy, "the writer has %s outside the oneof", strings.Join(moved, " and "))
	case len(moved) == 1 && stayed:
		return differ("FIELD_MOVED_TO_EXISTING_ONEOF", remedy, "the writer has %s outside the oneof", moved[0])
	}
	return nil
}

// protoFamily names the types that can read each other.
func protoFamily(kind protoreflect.Kind) string {
	switch kind {
	case protoreflect.Int32Kind, protoreflect.Int64Kind, protoreflect.Uint32Kind, protoreflect.Uint64Kind, protoreflect.BoolKind, protoreflect.EnumKind:
		return "int32, int64, uint32, uint64, bool or an enum"
	case protoreflect.Sint32Kind, protoreflect.Sint64Kind:
		return "sint32 or sint64"
	case protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind:
		return "fixed32 or sfixed32"
	case protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind:
		return "fixed64 or sfixed64"
	case protoreflect.StringKind, protoreflect.BytesKind:
		return "string or bytes"
	default:
		return kind.String()
	}
}

func (c *comparison) protoFields(r, w protoreflect.FieldDescriptor) []Difference {
	const remedy = "keep the type, or add a field with a new number"
	typeChanged := func(kind, remedy string) []Difference {
		return changed(kind, "the type", protoPrinter{}.typeOf(r), protoPrinter{}.typeOf(w), remedy)
	}
	// A message may move to another file or package. A change of the schema's own package is reported once, and not for each field.
	local := func(f protoreflect.FieldDescriptor) string {
		return strings.TrimPrefix(string(f.Message().FullName()), string(f.Message().ParentFile().Package())+".")
	}
	switch {
	case r.IsMap() && w.IsMap():
		return append(under("key", c.protoFields(r.MapKey(), w.MapKey())), under("value", c.protoFields(r.MapValue(), w.MapValue()))...)
	case r.Kind() != w.Kind() && (r.Message() != nil || w.Message() != nil):
		return typeChanged("FIELD_KIND_CHANGED", remedy)
	case r.Message() != nil && local(r) != local(w) && r.Message().FullName() != w.Message().FullName():
		return typeChanged("FIELD_NAMED_TYPE_CHANGED", remedy)
	case r.Message() != nil && (w.Message().ParentFile().Path() != protoRoot || r.Message().ParentFile().Path() != protoRoot || r.IsMap() || w.IsMap()):
		return c.protoMessages(r.Message(), w.Message())
	case protoFamily(r.Kind()) != protoFamily(w.Kind()):
		return typeChanged("FIELD_SCALAR_KIND_CHANGED", "use "+protoFamily(w.Kind())+", or add a field with a new number")
	case r.IsList() != w.IsList() && r.Message() == nil && wireType(r.Kind()) != wireType(protoreflect.BytesKind):
		return changed("FIELD_NUMERIC_LABEL_CHANGED", "the label", r.Cardinality(), w.Cardinality(), "keep the label, or add a field with a new number")
	}
	return nil
}
