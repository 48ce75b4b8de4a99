package schema

import (
	"context"
	"encoding/base64"
	"errors"
	"unicode/utf8"

	"github.com/bufbuild/protocompile/linker"
	"github.com/bufbuild/protocompile/protoutil"
	"github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// protoRoot is what Confluent's registry calls a schema's own file.
const protoRoot = "default"

type protoSchema struct{ file linker.File }

// Protobuf returns nil for another format.
func (s *Schema) Protobuf() linker.File {
	if p, ok := s.parsed.(*protoSchema); ok {
		return p.file
	}
	return nil
}

// Serialized is a Protobuf schema's file descriptor in base64, and Text for the other formats.
func (s *Schema) Serialized() string {
	if s.format != Protobuf {
		return s.text
	}
	b, _ := proto.MarshalOptions{Deterministic: true}.Marshal(protoutil.ProtoFromFileDescriptor(s.Protobuf())) // It has compiled.
	return base64.StdEncoding.EncodeToString(b)
}

func (s *Schema) parseProtobuf(source Source) error {
	files := map[string]string{}
	for _, i := range source.Imports {
		files[i.Name] = i.Text
	}
	files[protoRoot] = source.Text
	compiled, err := CompileProtos(context.Background(), files, protoRoot)
	if err != nil {
		return err
	}
	file := compiled[0]
	if descriptorOf(source.Text) != nil {
		// The text is what is stored, so the text must be what compiles.
		source.Text = printProto(file, protoStyle{keepIndexes: true})
		if err := s.parseProtobuf(source); err != nil {
			return err
		}
		// Clients that send a descriptor count the entries of maps in their indexes, even if they ask to normalize.
		s.normalized = printProto(s.Protobuf(), protoStyle{keepIndexes: true, sortImports: true, sortFields: true})
		return nil
	}
	s.parsed = &protoSchema{file}
	s.text = printProto(file, protoStyle{keepIndexes: true, written: writtenTypes(source.Text)})
	// Java's serializer spells the entries of maps out. It counts them in its indexes unless it asks to normalize.
	s.normalized = printProto(file, protoStyle{sortImports: true, sortFields: true})
	s.key = printProto(file, protoStyle{sortImports: true})
	s.normalizedKey = printProto(file, protoStyle{sortImports: true, sortFields: true, sortLines: true})
	return nil
}

// writtenTypes returns the type of each field as the text spells it, which compiling forgets.
func writtenTypes(text string) map[protoreflect.FullName]string {
	parsed, err := parseProtoText(protoRoot, text)
	if err != nil || parsed.AST() == nil { // An entry that is spelled out may be printed as a map, where its names have another scope.
		return nil
	}
	types := map[protoreflect.FullName]string{}
	_ = walk.DescriptorProtos(parsed.FileDescriptorProto(), func(name protoreflect.FullName, m proto.Message) error { // It never fails.
		switch m := m.(type) {
		case *descriptorpb.FieldDescriptorProto:
			types[name] = m.GetTypeName()
		case *descriptorpb.MethodDescriptorProto:
			types[name+".in"] = m.GetInputType()
			types[name+".out"] = m.GetOutputType()
		}
		return nil
	})
	return types
}

// Message returns the message of a file that a payload selects, and the message's bytes.
func Message(file protoreflect.FileDescriptor, payload []byte) (message protoreflect.MessageDescriptor, rest []byte, err error) {
	path, rest, err := MessagePath(payload)
	messages := file.Messages()
	for _, index := range path {
		if index < 0 || index >= messages.Len() || messages.Get(index).IsMapEntry() {
			return nil, nil, errors.New("the record names a message that the schema does not have")
		}
		message = messages.Get(index)
		messages = message.Messages()
	}
	return message, rest, err
}

func (p *protoSchema) recordName(payload []byte) (string, error) {
	message, _, err := Message(p.file, payload)
	if err != nil {
		return "", err
	}
	return string(message.FullName()), nil
}

func messageNames(s scope) (names []string) {
	for _, m := range all(s.Messages()) {
		if !m.IsMapEntry() {
			names = append(names, string(m.FullName()))
			names = append(names, messageNames(m)...)
		}
	}
	return names
}

func (p *protoSchema) check(payload []byte) error {
	message, rest, err := Message(p.file, payload)
	if err != nil {
		return err
	}
	if err := checkMessage(message, rest, 0); err != nil {
		return err
	}
	return nil
}

// checkMessage walks a message without building it. Unknown fields pass, since a program hands on those that it has read.
func checkMessage(message protoreflect.MessageDescriptor, b []byte, depth int) *FieldError {
	if depth > MaxNesting {
		return misfit("messages are nested more than %d deep", MaxNesting)
	}
	required := message.RequiredNumbers()
	seen := map[protowire.Number]bool{}
	for len(b) > 0 {
		number, wire, size := protowire.ConsumeField(b)
		if size < 0 || !number.IsValid() {
			return misfit("the bytes are not fields of %s", message.FullName())
		}
		if field := message.Fields().ByNumber(number); field != nil {
			_, _, tag := protowire.ConsumeTag(b)
			if err := checkField(field, wire, b[tag:size], depth); err != nil {
				return err.Below(string(field.Name()))
			}
			if field.Cardinality() == protoreflect.Required {
				seen[number] = true
			}
		}
		b = b[size:]
	}
	for i := range required.Len() {
		if !seen[required.Get(i)] {
			return misfit("it is required and missing").Below(string(message.Fields().ByNumber(required.Get(i)).Name()))
		}
	}
	return nil
}

func checkField(field protoreflect.FieldDescriptor, wire protowire.Type, b []byte, depth int) *FieldError {
	want := wireType(field.Kind())
	if wire == protowire.BytesType {
		b, _ = protowire.ConsumeBytes(b)
	}
	switch {
	case wire == protowire.BytesType && want != wire && want != protowire.StartGroupType && field.IsList(): // packed
		for len(b) > 0 {
			n := protowire.ConsumeFieldValue(field.Number(), want, b)
			if n < 0 {
				return misfit("the bytes are not a list of %s", field.Kind())
			}
			b = b[n:]
		}
	case wire != want:
		return misfit("it has wire type %d, expected %d for %s", wire, want, field.Kind())
	case field.Kind() == protoreflect.StringKind && field.Syntax() != protoreflect.Proto2 && !utf8.Valid(b):
		return misfit("the string is not UTF-8")
	case field.Message() != nil:
		if wire == protowire.StartGroupType {
			b, _ = protowire.ConsumeGroup(field.Number(), b)
		}
		return checkMessage(field.Message(), b, depth+1)
	}
	return nil
}

func wireType(kind protoreflect.Kind) protowire.Type {
	switch kind {
	case protoreflect.StringKind, protoreflect.BytesKind, protoreflect.MessageKind:
		return protowire.BytesType
	case protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind, protoreflect.FloatKind:
		return protowire.Fixed32Type
	case protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind, protoreflect.DoubleKind:
		return protowire.Fixed64Type
	case protoreflect.GroupKind:
		return protowire.StartGroupType
	default:
		return protowire.VarintType
	}
}
