package browse

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/big"
	"strings"

	"github.com/twmb/avro"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

// avroDecoder compiles the last of the sources.
func avroDecoder(sources []source) (toJSON func([]byte) ([]byte, error), err error) {
	var cache avro.SchemaCache
	var root *avro.Schema
	for _, s := range sources {
		if root, err = cache.Parse(s.Schema); err != nil {
			return nil, err
		}
	}
	return func(payload []byte) ([]byte, error) {
		var value any
		rest, err := root.Decode(payload, &value)
		if err != nil {
			return nil, err
		}
		if len(rest) > 0 {
			return nil, fmt.Errorf("%d bytes follow the Avro value", len(rest))
		}
		return marshal(plainAvro(value))
	}, nil
}

func marshal(value any) ([]byte, error) {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(value)
	return text.Bytes(), err
}

// unmarshal keeps numbers exact: 64-bit ids do not survive as floats.
func unmarshal(text string) (value any, err error) {
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	err = decoder.Decode(&value)
	return value, err
}

// plainAvro turns decimals into numbers, and what JSON has no number for into text.
func plainAvro(value any) any {
	switch v := value.(type) {
	case map[string]any:
		for key, item := range v {
			v[key] = plainAvro(item)
		}
	case []any:
		for i, item := range v {
			v[i] = plainAvro(item)
		}
	case *big.Rat:
		digits, _ := v.FloatPrec()
		return json.Number(v.FloatString(digits))
	case float32:
		if text, ok := plainAvro(float64(v)).(string); ok {
			return text
		}
	case float64:
		if math.IsNaN(v) || math.IsInf(v, 0) {
			return fmt.Sprint(v)
		}
	}
	return value
}

// protobufDecoder links the last of the sources.
func protobufDecoder(sources []source) (func([]byte) ([]byte, error), error) {
	files := new(protoregistry.Files)
	var root protoreflect.FileDescriptor
	for _, s := range sources {
		file := new(descriptorpb.FileDescriptorProto)
		serialized, err := base64.StdEncoding.DecodeString(s.Schema)
		if err != nil || proto.Unmarshal(serialized, file) != nil {
			return nil, errors.New("the registry does not serve Protobuf schemas with format=serialized")
		}
		file.Name = new(cmp.Or(s.name, "registry-root.proto"))
		for _, path := range file.GetDependency() {
			// Registries list no reference for the well-known types.
			if known, err := protoregistry.GlobalFiles.FindFileByPath(path); err == nil && strings.HasPrefix(path, "google/") {
				_ = files.RegisterFile(known) // fails if it is there already
			}
		}
		if root, err = (protodesc.FileOptions{AllowUnresolvable: true}).New(file, files); err != nil {
			return nil, err
		}
		if err := files.RegisterFile(root); err != nil && !strings.HasPrefix(s.name, "google/") {
			return nil, err
		}
	}
	options := protojson.MarshalOptions{UseProtoNames: true, EmitDefaultValues: true, Resolver: dynamicpb.NewTypes(files)}
	return func(payload []byte) ([]byte, error) {
		descriptor, payload := messageOf(root, payload)
		if descriptor == nil {
			return nil, errors.New("the record names a message that the schema does not have")
		}
		message := dynamicpb.NewMessage(descriptor)
		if err := proto.Unmarshal(payload, message); err != nil {
			return nil, err
		}
		text, err := options.Marshal(message)
		if err != nil {
			return nil, err
		}
		value, err := unmarshal(string(text))
		if err != nil {
			return nil, err
		}
		return marshal(unquoteMessage(descriptor, value))
	}, nil
}

// unquoteMessage turns the 64-bit integers that Protobuf's JSON quotes back into numbers, so that filters can compare them.
func unquoteMessage(message protoreflect.MessageDescriptor, value any) any {
	if name := message.FullName(); name == "google.protobuf.Int64Value" || name == "google.protobuf.UInt64Value" {
		return unquoteField(message.Fields().ByNumber(1), value)
	}
	object, _ := value.(map[string]any)
	for name, item := range object {
		object[name] = unquoteField(message.Fields().ByTextName(name), item)
	}
	return value
}

func unquoteField(field protoreflect.FieldDescriptor, value any) any {
	switch items, isList := value.([]any); {
	case field == nil:
	case isList:
		for i, item := range items {
			items[i] = unquoteField(field, item)
		}
	case field.IsMap():
		entries, _ := value.(map[string]any)
		for key, item := range entries {
			entries[key] = unquoteField(field.MapValue(), item)
		}
	case field.Message() != nil:
		return unquoteMessage(field.Message(), value)
	case strings.HasSuffix(field.Kind().String(), "64"):
		return json.Number(fmt.Sprint(value))
	}
	return value
}

// messageOf reads the path to a nested message: a count and that many indexes, where no indexes mean the first message.
func messageOf(file protoreflect.FileDescriptor, b []byte) (message protoreflect.MessageDescriptor, rest []byte) {
	count, n := binary.Varint(b)
	if n <= 0 || count < 0 {
		return nil, nil
	}
	if count > 0 { // otherwise the zero serves as the one index
		b = b[n:]
	}
	messages := file.Messages()
	for range max(1, count) {
		index, n := binary.Varint(b)
		if n <= 0 || index < 0 || index >= int64(messages.Len()) {
			return nil, nil
		}
		message, b = messages.Get(int(index)), b[n:]
		messages = message.Messages()
	}
	return message, b
}
