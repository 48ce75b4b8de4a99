package browse

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/bufbuild/protocompile/linker"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	"chancery.example/chancery.git/services/schema"
)

// The limits of CompileProtos, for all files together.
const (
	MaxProtoFiles = 100
	MaxProtoBytes = 1 << 20
)

const compileTimeout = 5 * time.Second

// Protos are compiled .proto files. They are safe for concurrent use.
type Protos struct {
	types    *dynamicpb.Types
	messages map[string]protoreflect.MessageDescriptor
}

// CompileProtos compiles files, given by name and text. An import that no name equals stands for the file with the same base
// name, because neither browsers nor command lines say where the root of the files is.
func CompileProtos(ctx context.Context, files map[string]string) (*Protos, error) {
	size := 0
	for _, text := range files {
		size += len(text)
	}
	if len(files) == 0 || len(files) > MaxProtoFiles || size > MaxProtoBytes {
		return nil, fmt.Errorf("%d .proto files with %d bytes: expected 1 to %d files, with at most %d bytes together", len(files), size, MaxProtoFiles, MaxProtoBytes)
	}
	files = underImportedNames(files)
	ctx, cancel := context.WithTimeoutCause(ctx, compileTimeout, fmt.Errorf("the .proto files took more than %v to compile", compileTimeout))
	defer cancel()
	compiled, err := schema.CompileProtos(ctx, files, slices.Sorted(maps.Keys(files))...)
	if err != nil {
		if cause := context.Cause(ctx); cause != nil {
			return nil, cause
		}
		return nil, err
	}
	return newProtos(compiled...), nil
}

var protoImport = regexp.MustCompile(`\bimport\s*(?:public|weak)?\s*["']([^"'\n]+)["']`)

// underImportedNames renames the files that others import by another path. Under two names, a file's messages would clash.
func underImportedNames(files map[string]string) map[string]string {
	names := slices.Sorted(maps.Keys(files))
	imported := map[string]bool{}
	for _, text := range files {
		for _, match := range protoImport.FindAllStringSubmatch(text, -1) {
			imported[match[1]] = true
		}
	}
	renamed := maps.Clone(files)
	for _, wanted := range slices.Sorted(maps.Keys(imported)) {
		if _, exists := files[wanted]; exists {
			continue
		}
		free := func(name string) bool { _, ok := renamed[name]; return ok && !imported[name] }
		i := slices.IndexFunc(names, func(name string) bool { return free(name) && strings.HasSuffix(name, "/"+wanted) })
		if i < 0 && !schema.IsBuiltin(wanted) {
			i = slices.IndexFunc(names, func(name string) bool { return free(name) && path.Base(name) == path.Base(wanted) })
		}
		if i >= 0 {
			renamed[wanted] = files[names[i]]
			delete(renamed, names[i])
		}
	}
	return renamed
}

func newProtos(compiled ...linker.File) *Protos {
	all := new(protoregistry.Files)
	var register func(protoreflect.FileDescriptor)
	register = func(file protoreflect.FileDescriptor) {
		if _, err := all.FindFileByPath(file.Path()); err != nil && all.RegisterFile(file) == nil {
			for i := range file.Imports().Len() {
				register(file.Imports().Get(i).FileDescriptor)
			}
		}
	}
	p := &Protos{types: dynamicpb.NewTypes(all), messages: map[string]protoreflect.MessageDescriptor{}}
	for _, file := range compiled {
		register(file)
		p.add(file.Messages())
	}
	return p
}

func (p *Protos) add(messages protoreflect.MessageDescriptors) {
	for i := range messages.Len() {
		if m := messages.Get(i); !m.IsMapEntry() {
			p.messages[string(m.FullName())] = m
			p.add(m.Messages())
		}
	}
}

// Messages returns the full names of the messages, sorted.
func (p *Protos) Messages() []string { return slices.Sorted(maps.Keys(p.messages)) }

// message takes a full name, or its end if only one message has it.
func (p *Protos) message(name string) (protoreflect.MessageDescriptor, error) {
	if m, ok := p.messages[strings.TrimPrefix(name, ".")]; ok {
		return m, nil
	}
	const shown = 20
	all := p.Messages()
	found := slices.DeleteFunc(slices.Clone(all), func(full string) bool { return !strings.HasSuffix(full, "."+name) })
	switch {
	case len(all) == 0:
		return nil, errors.New("the .proto files define no message")
	case len(found) == 0:
		return nil, fmt.Errorf("no message %q: expected one such as %s", name, strings.Join(all[:min(len(all), shown)], ", "))
	case len(found) > 1:
		return nil, fmt.Errorf("several messages are called %q: expected one such as %s", name, strings.Join(found[:min(len(found), shown)], ", "))
	}
	return p.messages[found[0]], nil
}

func (p *Protos) decoder(name string) (Decoder, error) {
	message, err := p.message(name)
	if err != nil {
		return Decoder{}, err
	}
	return Decoder{string(message.FullName()), func(b []byte) (Decoded, error) {
		// No message starts with a zero byte, so this is the prefix of a registry's serializer.
		if id, rest, err := schema.Unframe(b, nil); err == nil && id.GUID == "" {
			_, rest, err = schema.MessagePath(rest)
			if err == nil {
				b = rest
			}
		}
		text, err := p.toJSON(message, b)
		return Decoded{Format: Protobuf, Text: text}, err
	}}, nil
}
