package schema

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/ast"
	"github.com/bufbuild/protocompile/linker"
	"github.com/bufbuild/protocompile/options"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

const (
	metaProto       = "confluent/meta.proto"
	descriptorProto = "google/protobuf/descriptor.proto"
)

// tolerated matches the complaints of protoc that Confluent's parser does not have. None of them concerns the bytes of a record.
var tolerated = regexp.MustCompile(`map_entry option should not be set explicitly|was already imported|` +
	`conflicts with default JSON name|conflicts with camel-case name|use allow_alias option`)

// tolerantly runs a step of the compiler, and returns its first complaint that is not tolerated.
func tolerantly(step func(*reporter.Handler) error) error {
	var first error
	err := step(reporter.NewHandler(reporter.NewReporter(func(complaint reporter.ErrorWithPos) error {
		if first == nil && !tolerated.MatchString(complaint.Error()) {
			first = complaint
		}
		return first
	}, nil)))
	if err == nil || errors.Is(err, reporter.ErrInvalidSource) {
		return first
	}
	return err
}

// protoCompiler runs the library's steps itself, because the library's own driver tolerates no complaint.
type protoCompiler struct {
	texts   map[string]string
	symbols linker.Symbols
	// files has nil for a file whose imports are being compiled.
	files map[string]linker.File
}

// CompileProtos compiles some of the files, which are given by name. Each is text, or a file descriptor in base64.
func CompileProtos(ctx context.Context, files map[string]string, names ...string) (compiled linker.Files, err error) {
	defer func() {
		// The library trusts that a descriptor is well formed.
		if cause := recover(); cause != nil {
			err = fmt.Errorf("the compiler cannot handle it: %v", cause)
		}
	}()
	c := &protoCompiler{texts: files, files: map[string]linker.File{}}
	for _, name := range names {
		file, err := c.file(ctx, name)
		if err != nil {
			return nil, err
		}
		compiled = append(compiled, file)
	}
	return compiled, nil
}

func (c *protoCompiler) file(ctx context.Context, name string) (linker.File, error) {
	file, begun := c.files[name]
	switch {
	case file != nil:
		return file, nil
	case begun:
		return nil, fmt.Errorf("the imports of %q form a cycle", name)
	case ctx.Err() != nil:
		return nil, ctx.Err()
	}
	c.files[name] = nil
	file, err := c.compile(ctx, name)
	c.files[name] = file
	return file, err
}

func (c *protoCompiler) compile(ctx context.Context, name string) (linker.File, error) {
	text, found := c.texts[name]
	if !found {
		text, found = builtinText(name)
	}
	if !found {
		return standardProto(name)
	}
	parsed, err := parseProto(name, text)
	if err != nil {
		return nil, err
	}
	var imports linker.Files
	for _, path := range parsed.FileDescriptorProto().GetDependency() {
		imported, err := c.file(ctx, path)
		if err != nil {
			return nil, atImport(parsed, path, err)
		}
		imports = append(imports, imported)
	}
	if lacksMeta(parsed.FileDescriptorProto(), imports) {
		meta, err := c.file(ctx, metaProto)
		if err != nil {
			return nil, err
		}
		imports = append(imports, meta)
		parsed.FileDescriptorProto().Dependency = append(parsed.FileDescriptorProto().Dependency, metaProto)
	}
	linked, err := linker.Link(parsed, imports, &c.symbols, reporter.NewHandler(nil))
	if err != nil {
		return nil, err
	}
	if _, err := options.InterpretOptions(linked, reporter.NewHandler(nil), c.ownOptions(ctx)...); err != nil {
		return nil, err
	}
	err = tolerantly(func(h *reporter.Handler) error { return linked.ValidateOptions(h, &c.symbols) })
	if err != nil {
		return nil, err
	}
	linked.RemoveAST()
	return linked, nil
}

// ownOptions lets a descriptor.proto among the files define the options of all others, even of those that do not import it.
func (c *protoCompiler) ownOptions(ctx context.Context) []options.InterpreterOption {
	if c.texts[descriptorProto] == "" {
		return nil
	}
	file, err := c.file(ctx, descriptorProto)
	if err != nil { // It is the file that is being compiled, or it is broken. The standard options apply then.
		return nil
	}
	return []options.InterpreterOption{options.WithOverrideDescriptorProto(file)}
}

// atImport gives the position of an import statement to an error that has none.
func atImport(file parser.Result, path string, err error) error {
	_, placed := errors.AsType[reporter.ErrorWithPos](err)
	if placed || file.AST() == nil {
		return err
	}
	for _, declaration := range file.AST().Decls {
		if statement, ok := declaration.(*ast.ImportNode); ok && statement.Name.AsString() == path {
			return reporter.Error(file.AST().NodeInfo(statement.Name), err)
		}
	}
	return err
}

// descriptorOf returns nil unless the text is a file descriptor in base64.
func descriptorOf(text string) *descriptorpb.FileDescriptorProto {
	b, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return nil
	}
	file := new(descriptorpb.FileDescriptorProto)
	if err := (proto.UnmarshalOptions{RecursionLimit: MaxNesting}).Unmarshal(b, file); err != nil {
		return nil
	}
	return file
}

var underscores = regexp.MustCompile(`_+.?`)

// jsonName returns protoc's default JSON name of a field: order_id becomes orderId.
func jsonName(name string) string {
	return underscores.ReplaceAllStringFunc(name, func(s string) string { return strings.ToUpper(strings.TrimLeft(s, "_")) })
}

func parseProto(name, text string) (parser.Result, error) {
	file := descriptorOf(text)
	if file == nil {
		return parseProtoText(name, text)
	}
	file.Name = &name
	file.SourceCodeInfo = nil
	// Registries and generated code leave out the fields' JSON names. The compiler would see several empty names and report a clash.
	err := walk.DescriptorProtos(file, func(_ protoreflect.FullName, m proto.Message) error {
		if field, ok := m.(*descriptorpb.FieldDescriptorProto); ok && field.JsonName == nil {
			field.JsonName = new(jsonName(field.GetName()))
		}
		return nil
	})
	return parser.ResultWithoutAST(file), err
}

// parseProtoText differs from protoc where Confluent's parser does.
func parseProtoText(name, text string) (parser.Result, error) {
	// Only LF ends a comment. In a file without any, the first comment would swallow all that follows.
	if !strings.Contains(strings.TrimSpace(text), "\n") {
		text = strings.ReplaceAll(text, "\r", "\n")
	}
	if err := checkNesting(text, MaxNesting); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	tree, err := parser.Parse(name, strings.NewReader(text), reporter.NewHandler(nil))
	if err != nil {
		return nil, err
	}
	var result parser.Result
	err = tolerantly(func(h *reporter.Handler) (err error) {
		result, err = parser.ResultFromAST(tree, true, h)
		return err
	})
	if err != nil {
		return nil, err
	}
	file := result.FileDescriptorProto()
	spelledOut := arrangeEntries(file.MessageType)
	if spelledOut { // With the syntax tree, the linker would refuse a field that names an entry.
		return parser.ResultWithoutAST(file), nil
	}
	return result, nil
}

var metaOption = regexp.MustCompile(`^\.?confluent\.(file|message|field|enum|enum_value)_meta$`)

// lacksMeta reports whether a file uses one of Confluent's options without its import, as those of Connect's converter do.
func lacksMeta(file *descriptorpb.FileDescriptorProto, imports linker.Files) bool {
	// A project may have its own copy of the options, under any path.
	definesMeta := file.GetPackage() == "confluent" && len(file.Extension) > 0
	if definesMeta || exportsMeta(imports) {
		return false
	}
	written := slices.Clone(file.GetOptions().GetUninterpretedOption())
	_ = walk.DescriptorProtos(file, func(_ protoreflect.FullName, m proto.Message) error { // It never fails.
		switch m := m.(type) {
		case *descriptorpb.DescriptorProto:
			written = append(written, m.GetOptions().GetUninterpretedOption()...)
		case *descriptorpb.FieldDescriptorProto:
			written = append(written, m.GetOptions().GetUninterpretedOption()...)
		case *descriptorpb.EnumDescriptorProto:
			written = append(written, m.GetOptions().GetUninterpretedOption()...)
		case *descriptorpb.EnumValueDescriptorProto:
			written = append(written, m.GetOptions().GetUninterpretedOption()...)
		}
		return nil
	})
	return slices.ContainsFunc(written, func(o *descriptorpb.UninterpretedOption) bool {
		return len(o.Name) > 0 && metaOption.MatchString(o.Name[0].GetNamePart())
	})
}

// exportsMeta reports whether one of some files defines Confluent's options, or hands them on by public imports.
func exportsMeta(files linker.Files) bool {
	seen := map[string]bool{}
	for queue := slices.Clone(files); len(queue) > 0; queue = queue[1:] {
		file := queue[0]
		if file.Package() == "confluent" && file.Extensions().Len() > 0 {
			return true
		}
		for _, i := range all(file.Imports()) {
			if i.IsPublic && !seen[i.Path()] {
				seen[i.Path()] = true
				queue = append(queue, file.FindImportByPath(i.Path()))
			}
		}
	}
	return false
}

// arrangeEntries puts nested messages into the order by which records name them. For each map<K, V> field the parser inserts a hidden nested
// message, the map's entry. A client that sends such a text does not count those entries in its indexes, so they move behind the declared
// messages. An entry that the text spells out as a message, with the option map_entry, is counted and keeps its place. The result says
// whether there is such an entry at any depth.
func arrangeEntries(messages []*descriptorpb.DescriptorProto) (spelledOut bool) {
	marksEntry := func(o *descriptorpb.UninterpretedOption) bool {
		return o.Name[0].GetNamePart() == "map_entry" && o.GetIdentifierValue() == "true"
	}
	var declared, implied []*descriptorpb.DescriptorProto
	for _, m := range messages {
		if m.Options.GetMapEntry() {
			implied = append(implied, m)
			continue
		}
		declared = append(declared, m)
		below := arrangeEntries(m.NestedType)
		if below {
			renameEntries(m)
		}
		isEntry := slices.ContainsFunc(m.Options.GetUninterpretedOption(), marksEntry)
		if isEntry {
			m.Options = &descriptorpb.MessageOptions{MapEntry: new(true)}
		}
		spelledOut = spelledOut || below || isEntry
	}
	copy(messages, slices.Concat(declared, implied))
	return spelledOut
}

// renameEntries gives the entries of a message's maps the names that protoc demands. The descriptors that Confluent's parser builds
// have others, such as notesEntry, and a program that forwards records sends those back.
func renameEntries(m *descriptorpb.DescriptorProto) {
	// Full names are not known yet, so the users of a type are found by the last part of its name.
	users := map[string][]*descriptorpb.FieldDescriptorProto{}
	for _, field := range m.Field {
		last := string(protoreflect.FullName(field.GetTypeName()).Name())
		users[last] = append(users[last], field)
	}
	for _, entry := range m.NestedType {
		fields := users[entry.GetName()]
		if !entry.Options.GetMapEntry() || len(fields) != 1 {
			continue
		}
		name := jsonName("_"+fields[0].GetName()) + "Entry" // The underscore makes the first letter a capital: NotesEntry.
		fields[0].TypeName = new(strings.TrimSuffix(fields[0].GetTypeName(), entry.GetName()) + name)
		entry.Name = &name
	}
}
