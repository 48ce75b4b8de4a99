package schema

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/bufbuild/protocompile/linker"
	"github.com/bufbuild/protocompile/protoutil"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// protoStyle says how printProto writes a file. Messages always keep their order, because records name them by index.
type protoStyle struct {
	// written are the names of types to use in place of the full ones.
	written map[protoreflect.FullName]string
	// keepIndexes spells out the entry of a map if leaving it out would change the index of a message.
	keepIndexes             bool
	sortImports, sortFields bool
	// sortLines sorts the values of enums, reservations and extensions. Such a text serves only to compare schemas. It must not be stored,
	// because the first value of an enum is its default.
	sortLines bool
}

type protoPrinter struct {
	protoStyle
	types linker.Resolver
}

// all makes a slice of one of protoreflect's lists.
func all[T any](list interface {
	Len() int
	Get(int) T
}) []T {
	items := make([]T, list.Len())
	for i := range items {
		items[i] = list.Get(i)
	}
	return items
}

func each[T any](items []T, text func(T) string) string {
	var b strings.Builder
	for _, item := range items {
		b.WriteString(text(item))
	}
	return b.String()
}

// sections puts an empty line between those that have any text.
func sections(parts ...string) string {
	return strings.Join(slices.DeleteFunc(parts, func(s string) bool { return s == "" }), "\n")
}

func block(head string, parts ...string) string {
	body := each(slices.Collect(strings.Lines(sections(parts...))), func(line string) string {
		if line == "\n" {
			return line
		}
		return "  " + line
	})
	if body == "" {
		return head + " {}\n"
	}
	return head + " {\n" + body + "}\n"
}

func printProto(file linker.File, style protoStyle) string {
	p := protoPrinter{style, linker.ResolverFromFile(file)}
	head := fmt.Sprintf("syntax = %q;\n", file.Syntax())
	if file.Syntax() == protoreflect.Editions {
		head = fmt.Sprintf("edition = %q;\n", strings.TrimPrefix(protoutil.ProtoFromFileDescriptor(file).GetEdition().String(), "EDITION_"))
	}
	if file.Package() != "" {
		head += fmt.Sprintf("package %s;\n", file.Package())
	}
	imports := distinctImports(file)
	if p.sortImports {
		slices.SortFunc(imports, func(a, b protoreflect.FileImport) int { return cmp.Compare(a.Path(), b.Path()) })
	}
	return sections(head, each(imports, func(i protoreflect.FileImport) string {
		if i.IsPublic {
			return fmt.Sprintf("import public %q;\n", i.Path())
		}
		return fmt.Sprintf("import %q;\n", i.Path())
	}), p.optionLines(file), p.nested(file), p.extensions(file), each(all(file.Services()), p.service))
}

// distinctImports merges the imports of one path, which protoc would refuse.
func distinctImports(file linker.File) (imports []protoreflect.FileImport) {
	for _, next := range all(file.Imports()) {
		i := slices.IndexFunc(imports, func(earlier protoreflect.FileImport) bool { return earlier.Path() == next.Path() })
		if i < 0 {
			imports = append(imports, next)
		} else if next.IsPublic {
			imports[i] = next
		}
	}
	return imports
}

// unordered sorts lines whose order does not matter for comparing schemas, if the style has sortLines.
func (p protoPrinter) unordered(lines string) string {
	if !p.sortLines {
		return lines
	}
	return strings.Join(slices.Sorted(strings.Lines(lines)), "")
}

func (p protoPrinter) extensions(s scope) string {
	var blocks []string
	for _, f := range all(s.Extensions()) {
		blocks = append(blocks, block("extend ."+string(f.ContainingMessage().FullName()), p.field(f)))
	}
	if p.sortLines {
		slices.Sort(blocks)
	}
	return strings.Join(blocks, "")
}

// scope is a file or a message.
type scope interface {
	Messages() protoreflect.MessageDescriptors
	Enums() protoreflect.EnumDescriptors
	Extensions() protoreflect.ExtensionDescriptors
}

// nested prints the messages and enums of a scope. It leaves out the messages that are printed as part of a field: the entry of a map, and
// the body of a group, whose field has the group's name in lower case.
func (p protoPrinter) nested(s scope) string {
	return each(all(s.Messages()), func(m protoreflect.MessageDescriptor) string {
		name := protoreflect.Name(strings.ToLower(string(m.Name())))
		field := s.Extensions().ByName(name)
		if parent, ok := s.(protoreflect.MessageDescriptor); ok && field == nil {
			field = parent.Fields().ByName(name)
		}
		if p.isImplied(m) || (field != nil && isGroup(field)) {
			return ""
		}
		return p.message("message "+string(m.Name()), m)
	}) + each(all(s.Enums()), p.enum)
}

// isGroup reports whether a field is a group of proto2, which declares its message in place. A field of an edition can have the same kind
// through an option, but its message is declared separately.
func isGroup(f protoreflect.FieldDescriptor) bool {
	return f.Kind() == protoreflect.GroupKind && f.Syntax() == protoreflect.Proto2
}

// isImplied reports whether a message is the entry of a map that is printed as map<K, V>, and so is left out itself. With keepIndexes, an
// entry is spelled out if an ordinary message follows it, whose index would otherwise change.
func (p protoPrinter) isImplied(m protoreflect.MessageDescriptor) bool {
	parent, ok := m.Parent().(scope)
	if !ok || !m.IsMapEntry() {
		return false
	}
	for i := m.Index(); p.keepIndexes && i < parent.Messages().Len(); i++ {
		if !parent.Messages().Get(i).IsMapEntry() {
			return false
		}
	}
	return true
}

func (p protoPrinter) message(head string, m protoreflect.MessageDescriptor) string {
	fields := all(m.Fields())
	if p.sortFields {
		slices.SortFunc(fields, func(a, b protoreflect.FieldDescriptor) int { return cmp.Compare(a.Number(), b.Number()) })
	}
	var oneofs []protoreflect.OneofDescriptor
	members := map[protoreflect.OneofDescriptor][]protoreflect.FieldDescriptor{}
	for _, f := range fields {
		oneof := oneofOf(f)
		members[oneof] = append(members[oneof], f)
		if oneof != nil && len(members[oneof]) == 1 {
			oneofs = append(oneofs, oneof)
		}
	}
	ranges := func(word string, list protoreflect.FieldRanges) string {
		return each(all(list), func(r [2]protoreflect.FieldNumber) string { return numberRange(word, int32(r[0]), int32(r[1]-1)) })
	}
	reserved := p.unordered(ranges("reserved", m.ReservedRanges()) + reservedNames(m, m.ReservedNames()))
	choices := each(oneofs, func(o protoreflect.OneofDescriptor) string {
		return block("oneof "+string(o.Name()), p.optionLines(o), each(members[o], p.field))
	})
	extensible := p.unordered(ranges("extensions", m.ExtensionRanges()))
	return block(head, reserved, p.optionLines(m), each(members[nil], p.field), choices, extensible, p.nested(m), p.extensions(m))
}

// oneofOf leaves out the oneof that the compiler makes for an optional field.
func oneofOf(f protoreflect.FieldDescriptor) protoreflect.OneofDescriptor {
	if oneof := f.ContainingOneof(); oneof != nil && !oneof.IsSynthetic() {
		return oneof
	}
	return nil
}

func numberRange(word string, first, last int32) string {
	if first == last {
		return fmt.Sprintf("%s %d;\n", word, first)
	}
	return fmt.Sprintf("%s %d to %d;\n", word, first, last)
}

func reservedNames(d protoreflect.Descriptor, names protoreflect.Names) string {
	return each(all(names), func(name protoreflect.Name) string {
		if d.Syntax() == protoreflect.Editions {
			return fmt.Sprintf("reserved %s;\n", name)
		}
		return fmt.Sprintf("reserved %q;\n", name)
	})
}

func (p protoPrinter) typeOf(f protoreflect.FieldDescriptor) string {
	switch {
	case f.IsMap() && p.isImplied(f.Message()):
		return fmt.Sprintf("map<%s, %s>", p.typeOf(f.MapKey()), p.typeOf(f.MapValue()))
	case f.Message() != nil:
		return p.name(f.FullName(), f.Message())
	case f.Enum() != nil:
		return p.name(f.FullName(), f.Enum())
	}
	return f.Kind().String()
}

func (p protoPrinter) name(user protoreflect.FullName, used protoreflect.Descriptor) string {
	return cmp.Or(p.written[user], "."+string(used.FullName()))
}

func (p protoPrinter) field(f protoreflect.FieldDescriptor) string {
	label := ""
	options := p.options(f)
	isRepeated := f.IsList() || (f.IsMap() && !p.isImplied(f.Message())) // A map that is spelled out is a repeated field of its entry.
	syntaxNeedsLabel := f.Syntax() == protoreflect.Proto2 && !f.IsMap() && oneofOf(f) == nil
	if isRepeated || f.HasOptionalKeyword() || syntaxNeedsLabel {
		label = f.Cardinality().String() + " "
	}
	if f.HasDefault() {
		options = append(options, "default = "+p.value(f, f.Default()))
	}
	if !f.IsExtension() && f.JSONName() != jsonName(string(f.Name())) {
		options = append(options, "json_name = "+strconv.Quote(f.JSONName()))
	}
	if isGroup(f) {
		return p.message(fmt.Sprintf("%sgroup %s = %d%s", label, f.Message().Name(), f.Number(), inBrackets(options)), f.Message())
	}
	return fmt.Sprintf("%s%s %s = %d%s;\n", label, p.typeOf(f), f.Name(), f.Number(), inBrackets(options))
}

func inBrackets(options []string) string {
	if len(options) == 0 {
		return ""
	}
	return " [" + strings.Join(options, ", ") + "]"
}

func (p protoPrinter) enum(e protoreflect.EnumDescriptor) string {
	reserved := each(all(e.ReservedRanges()), func(r [2]protoreflect.EnumNumber) string { return numberRange("reserved", int32(r[0]), int32(r[1])) })
	reserved += reservedNames(e, e.ReservedNames())
	values := each(all(e.Values()), func(v protoreflect.EnumValueDescriptor) string {
		return fmt.Sprintf("%s = %d%s;\n", v.Name(), v.Number(), inBrackets(p.options(v)))
	})
	return block("enum "+string(e.Name()), p.unordered(reserved), p.optionLines(e)+p.unordered(values))
}

func (p protoPrinter) service(s protoreflect.ServiceDescriptor) string {
	stream := map[bool]string{true: "stream "}
	return block("service "+string(s.Name()), p.optionLines(s), each(all(s.Methods()), func(m protoreflect.MethodDescriptor) string {
		head := fmt.Sprintf("rpc %s (%s%s) returns (%s%s)", m.Name(), stream[m.IsStreamingClient()], p.name(m.FullName()+".in", m.Input()),
			stream[m.IsStreamingServer()], p.name(m.FullName()+".out", m.Output()))
		if options := p.optionLines(m); options != "" {
			return block(head, options)
		}
		return head + ";\n"
	}))
}

func (p protoPrinter) optionLines(d protoreflect.Descriptor) string {
	return each(p.options(d), func(option string) string { return "option " + option + ";\n" })
}

// options returns a declaration's options as "name = value". In a descriptor, custom options are unknown fields, so the options are encoded
// and then decoded again with the file's extensions.
func (p protoPrinter) options(d protoreflect.Descriptor) []string {
	b, _ := proto.Marshal(d.Options()) // They have compiled.
	if len(b) == 0 {
		return nil
	}
	options := d.Options().ProtoReflect().New()
	_ = proto.UnmarshalOptions{Resolver: p.types, RecursionLimit: MaxNesting}.Unmarshal(b, options.Interface()) // A broken one is left out.
	return p.members(options, "(.%s)", " = ")
}

// members prints the fields of a message of options, sorted by name. extension is the format for the name of an extension, and separator
// stands between a name and its value.
func (p protoPrinter) members(m protoreflect.Message, extension, separator string) (members []string) {
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		name := f.TextName()
		if f.IsExtension() {
			name = fmt.Sprintf(extension, f.FullName())
		}
		switch {
		case f.IsList():
			for _, item := range all(v.List()) {
				members = append(members, name+separator+p.value(f, item))
			}
		case f.IsMap():
			from := len(members)
			v.Map().Range(func(key protoreflect.MapKey, v protoreflect.Value) bool {
				entry := fmt.Sprintf("{ key: %s, value: %s }", p.value(f.MapKey(), key.Value()), p.value(f.MapValue(), v))
				members = append(members, name+separator+entry)
				return true
			})
			slices.Sort(members[from:])
		default:
			members = append(members, name+separator+p.value(f, v))
		}
		return true
	})
	nameOf := func(member string) string { return member[:strings.Index(member, separator)] }
	slices.SortStableFunc(members, func(a, b string) int { return cmp.Compare(nameOf(a), nameOf(b)) })
	return members
}

func (p protoPrinter) value(f protoreflect.FieldDescriptor, v protoreflect.Value) string {
	switch v := v.Interface().(type) {
	case protoreflect.Message:
		return "{ " + strings.Join(p.members(v, "[%s]", ": "), ", ") + " }"
	case protoreflect.EnumNumber:
		if value := f.Enum().Values().ByNumber(v); value != nil {
			return string(value.Name())
		}
	case string, []byte:
		return fmt.Sprintf("%q", v)
	}
	return strings.ToLower(strings.TrimPrefix(fmt.Sprint(v.Interface()), "+")) // as inf and nan are spelled
}
