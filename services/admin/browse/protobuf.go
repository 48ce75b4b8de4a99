package browse

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"chancery.example/chancery.git/services/schema"
)

// protobufCodec is a registered .proto file with its imports.
type protobufCodec struct {
	protos *Protos
	file   protoreflect.FileDescriptor
}

func (*protobufCodec) format() Format { return Protobuf }

func (c *protobufCodec) decode(payload []byte) (string, error) {
	message, payload, err := schema.Message(c.file, payload)
	if err != nil {
		return "", err
	}
	return c.protos.toJSON(message, payload)
}

func (c *protobufCodec) encoder(_ context.Context, name string) (encodeFunc, error) {
	if name == "" && c.file.Messages().Len() > 0 {
		name = string(c.file.Messages().Get(0).FullName())
	}
	descriptor, err := c.protos.message(name)
	if err != nil {
		return nil, err
	}
	// The encoded value begins with the indexes that lead to the message in its file, the outermost first.
	var path []int
	for m, ok := descriptor, true; ok; m, ok = m.Parent().(protoreflect.MessageDescriptor) {
		path = slices.Insert(path, 0, m.Index())
	}
	return func(dst, text []byte) ([]byte, error) {
		if _, err := schema.Unmarshal(string(text)); err != nil {
			return nil, err
		}
		message := dynamicpb.NewMessage(descriptor)
		if err := (protojson.UnmarshalOptions{Resolver: c.protos.types, RecursionLimit: schema.MaxNesting}).Unmarshal(text, message); err != nil {
			return nil, protoMisfit(text, err)
		}
		b, err := proto.MarshalOptions{Deterministic: true}.Marshal(message)
		return appendByNumber(schema.AppendMessagePath(dst, path), descriptor, b), err
	}, nil
}

// appendByNumber orders the fields of a valid message as Java does; Go's library writes those of a oneof last. Otherwise equal keys
// would differ in their bytes and go to different partitions.
func appendByNumber(dst []byte, message protoreflect.MessageDescriptor, b []byte) []byte {
	fields := map[protowire.Number][]byte{}
	for len(b) > 0 {
		number, wire, size := protowire.ConsumeField(b)
		whole := b[:size]
		if field := message.Fields().ByNumber(number); field != nil && field.Message() != nil && wire == protowire.BytesType {
			_, _, tag := protowire.ConsumeTag(b)
			inner, _ := protowire.ConsumeBytes(b[tag:])
			whole = appendByNumber(slices.Clone(whole[:size-len(inner)]), field.Message(), inner)
		}
		fields[number] = append(fields[number], whole...)
		b = b[size:]
	}
	for _, number := range slices.Sorted(maps.Keys(fields)) {
		dst = append(dst, fields[number]...)
	}
	return dst
}

var protoPosition = regexp.MustCompile(`\(line (\d+):(\d+)\): `)

// protoMisfit replaces the line and column in the library's error by the field that is there.
func protoMisfit(text []byte, err error) error {
	reason := protoError(err).Error()
	match := protoPosition.FindStringSubmatch(reason)
	if match == nil {
		return errors.New(reason)
	}
	line, _ := strconv.Atoi(match[1])
	column, _ := strconv.Atoi(match[2])
	offset := len(text)
	for i, r := range string(text) {
		if line == 1 {
			column--
			if column == 0 {
				offset = i
				break
			}
		} else if r == '\n' {
			line--
		}
	}
	path, _ := pathAt(json.NewDecoder(bytes.NewReader(text)), int64(offset))
	return &schema.FieldError{Path: path, Reason: strings.Replace(reason, match[0], "", 1)}
}

// pathAt reads a value of JSON, and returns the names and indexes that lead to the token at an offset if the value has it.
func pathAt(d *json.Decoder, offset int64) (path []string, found bool) {
	d.UseNumber()
	open, err := d.Token()
	if _, nested := open.(json.Delim); err != nil || !nested || d.InputOffset() > offset {
		return nil, err != nil || d.InputOffset() > offset
	}
	for i := 0; d.More(); i++ {
		name := strconv.Itoa(i)
		if open == json.Delim('{') {
			token, _ := d.Token()
			name = fmt.Sprint(token)
		}
		path, found = pathAt(d, offset)
		if found {
			return append([]string{name}, path...), true
		}
	}
	_, err = d.Token()
	return nil, err != nil || d.InputOffset() > offset
}

// toJSON returns a message with its fields in the schema's order.
func (p *Protos) toJSON(descriptor protoreflect.MessageDescriptor, payload []byte) (string, error) {
	message := dynamicpb.NewMessage(descriptor)
	if err := (proto.UnmarshalOptions{Resolver: p.types, RecursionLimit: schema.MaxNesting}).Unmarshal(payload, message); err != nil {
		return "", protoError(err)
	}
	known := false
	message.Range(func(protoreflect.FieldDescriptor, protoreflect.Value) bool { known = true; return false })
	if !known && len(message.GetUnknown()) > 0 { // It would pass for a message that has only defaults.
		return "", errors.New("the message has none of the record's fields")
	}
	p.wrapUnknownAny(message, 0)
	text, err := protojson.MarshalOptions{UseProtoNames: true, EmitDefaultValues: true, Resolver: anyResolver{p.types}}.Marshal(message)
	if err != nil {
		return "", protoError(err)
	}
	w := protoRewriter{in: json.NewDecoder(bytes.NewReader(text))}
	w.in.UseNumber()
	err = w.value(descriptor, nil)
	return string(w.out), err
}

// anyResolver resolves the type of a google.protobuf.Any. It takes a type that the schema does not import for plain bytes, so that one
// such Any does not keep the rest of its record from being shown.
type anyResolver struct{ *dynamicpb.Types }

func (r anyResolver) FindMessageByURL(url string) (protoreflect.MessageType, error) {
	if found, err := r.Types.FindMessageByURL(url); err == nil {
		return found, nil
	}
	return new(wrapperspb.BytesValue).ProtoReflect().Type(), nil
}

// wrapUnknownAny goes through a message, and wraps the value of each Any of an unknown type in a BytesValue. That is the type which
// anyResolver gives it.
func (p *Protos) wrapUnknownAny(m protoreflect.Message, depth int) {
	url := m.Descriptor().Fields().ByName("type_url")
	value := m.Descriptor().Fields().ByName("value")
	if m.Descriptor().FullName() == "google.protobuf.Any" && url != nil && value != nil && value.Kind() == protoreflect.BytesKind && m.Has(value) {
		b := m.Get(value).Bytes()
		if known, err := p.types.FindMessageByURL(m.Get(url).String()); err != nil || depth > schema.MaxNesting {
			b, _ = proto.Marshal(wrapperspb.Bytes(b))
		} else if inner := known.New(); (proto.UnmarshalOptions{RecursionLimit: schema.MaxNesting}).Unmarshal(b, inner.Interface()) == nil {
			p.wrapUnknownAny(inner, depth+1)
			b, _ = proto.Marshal(inner.Interface())
		}
		m.Set(value, protoreflect.ValueOfBytes(b))
	}
	var visit func(protoreflect.Value) bool
	visit = func(v protoreflect.Value) bool {
		switch v := v.Interface().(type) {
		case protoreflect.Message:
			p.wrapUnknownAny(v, depth+1)
		case protoreflect.List:
			for i := range v.Len() {
				visit(v.Get(i))
			}
		case protoreflect.Map:
			v.Range(func(_ protoreflect.MapKey, v protoreflect.Value) bool { return visit(v) })
		}
		return true
	}
	m.Range(func(_ protoreflect.FieldDescriptor, v protoreflect.Value) bool { return visit(v) })
}

// protoError drops the library's prefix, whose kind of space differs between builds.
func protoError(err error) error {
	return errors.New(strings.TrimSpace(strings.TrimPrefix(err.Error(), "proto:")))
}

// protoRewriter compacts Protobuf's JSON, and turns the 64-bit integers that it quotes into numbers, which filters can compare.
type protoRewriter struct {
	in  *json.Decoder
	out []byte
}

// value copies a value. Its message and its field are nil where there is none.
func (w *protoRewriter) value(message protoreflect.MessageDescriptor, field protoreflect.FieldDescriptor) error {
	token, err := w.in.Token()
	switch token := token.(type) {
	case json.Delim:
		return w.container(token, message, field)
	case string:
		if message != nil && (message.FullName() == "google.protobuf.Int64Value" || message.FullName() == "google.protobuf.UInt64Value") ||
			field != nil && strings.HasSuffix(field.Kind().String(), "64") {
			w.out = append(w.out, token...)
		} else {
			w.out = appendString(w.out, token)
		}
	case nil:
		w.out = append(w.out, "null"...)
	default:
		w.out = fmt.Append(w.out, token)
	}
	return err
}

func (w *protoRewriter) container(open json.Delim, message protoreflect.MessageDescriptor, field protoreflect.FieldDescriptor) error {
	w.out = append(w.out, byte(open))
	for first := true; w.in.More(); first = false {
		if !first {
			w.out = append(w.out, ',')
		}
		inner := field
		if open == '{' {
			token, err := w.in.Token()
			if err != nil {
				return err
			}
			name, _ := token.(string)
			w.out = append(appendString(w.out, name), ':')
			inner = nil
			if field != nil && field.IsMap() {
				inner = field.MapValue()
			} else if message != nil && message.FullName().Parent() != "google.protobuf" { // Those have a JSON of their own.
				inner = message.Fields().ByTextName(name)
			}
		}
		var innerMessage protoreflect.MessageDescriptor
		if inner != nil {
			innerMessage = inner.Message()
		}
		if err := w.value(innerMessage, inner); err != nil {
			return err
		}
	}
	end, err := w.in.Token()
	w.out = fmt.Append(w.out, end)
	return err
}
