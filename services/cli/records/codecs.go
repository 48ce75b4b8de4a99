package records

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/cli/flags"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/tenantname"
)

// decoderFlags choose how keys and values are shown.
type decoderFlags struct {
	key, value string
	protos     []string
}

func (d *decoderFlags) add(f *pflag.FlagSet) {
	f.StringVar(&d.key, "key-decoder", "", "read keys as `NAME`; see --value-decoder")
	f.StringVar(&d.value, "value-decoder", "", "read values as `NAME`: "+strings.Join(browse.DecoderNames(), ", ")+", or a message of --proto")
	f.StringArrayVar(&d.protos, "proto", nil, "the `PATH` of a .proto file, or of a folder with some; repeatable")
}

func (d *decoderFlags) decoders(ctx context.Context) (chosen browse.Decoders, err error) {
	var protos *browse.Protos
	if len(d.protos) > 0 {
		files, err := readProtos(d.protos)
		if err == nil {
			protos, err = browse.CompileProtos(ctx, files)
		}
		if err != nil {
			return chosen, fmt.Errorf("--proto: %w", err)
		}
		if d.key+d.value == "" {
			return chosen, session.Usagef("--proto needs --value-decoder or --key-decoder with a message: %.500s", strings.Join(protos.Messages(), ", "))
		}
	}
	chosen.Key, err = browse.NewDecoder(d.key, protos)
	if err != nil {
		return chosen, session.Usagef("--key-decoder: %v", err)
	}
	chosen.Value, err = browse.NewDecoder(d.value, protos)
	if err != nil {
		return chosen, session.Usagef("--value-decoder: %v", err)
	}
	return chosen, nil
}

// readProtos stops reading just past the limits, which CompileProtos then reports.
func readProtos(paths []string) (map[string]string, error) {
	files := map[string]string{}
	left := int64(browse.MaxProtoBytes)
	for _, root := range paths {
		if info, err := os.Stat(root); err == nil && info.IsDir() {
			root += string(filepath.Separator) // The walk then follows a link to a folder.
		}
		err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
			name := filepath.ToSlash(filepath.Clean(path))
			if _, read := files[name]; err != nil || read || entry.IsDir() || path != root && filepath.Ext(path) != ".proto" {
				return err
			}
			if left < 0 || len(files) > browse.MaxProtoFiles {
				return fs.SkipAll
			}
			text, err := session.ReadStart(path, left+1)
			files[name] = string(text)
			left -= int64(len(text))
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return files, nil
}

// schemaFlags make produce encode its input.
type schemaFlags struct {
	registry, keySchema, keyMessage, valueSchema, valueMessage string
	encoders                                                   map[browse.Part]*browse.Encoder
	warned                                                     sync.Once
}

func (e *schemaFlags) add(f *pflag.FlagSet) {
	f.StringVar(&e.valueSchema, "value-schema", "", "encode values, given as JSON, with a registered `SCHEMA`: SUBJECT, SUBJECT@VERSION or ID")
	f.StringVar(&e.keySchema, "key-schema", "", "the same for keys, with their `SCHEMA`")
	f.StringVar(&e.valueMessage, "value-message", "", "the `NAME` of the values' message in a Protobuf schema (default: the first)")
	f.StringVar(&e.keyMessage, "key-message", "", "the `NAME` of the keys' message in a Protobuf schema (default: the first)")
	f.StringVar(&e.registry, "schema-registry", "", flags.RegistryHelp)
}

func (e *schemaFlags) load(ctx context.Context, s *session.Session, topic string) error {
	if e.registry != "" && e.keySchema+e.valueSchema == "" {
		return session.Usagef("--schema-registry needs --value-schema or --key-schema, such as --value-schema %s-value", topic)
	}
	e.encoders = map[browse.Part]*browse.Encoder{}
	for _, c := range []struct {
		part            browse.Part
		schema, message string
	}{{browse.KeyPart, e.keySchema, e.keyMessage}, {browse.ValuePart, e.valueSchema, e.valueMessage}} {
		if c.schema == "" {
			if c.message != "" || s.Cmd.Flags().Changed(string(c.part)+"-schema") {
				return session.Usagef("--%s-schema is missing or empty: expected a subject, such as %s-%[1]s, or an id", c.part, topic)
			}
			continue
		}
		registry, err := s.Registry(ctx, e.registry)
		if err != nil {
			return err
		}
		if registry == nil {
			return session.Usagef("--%s-schema needs --schema-registry URL, the property schema.registry.url, or a cluster that serves a registry", c.part)
		}
		subject, err := s.Stored(ctx, tenantname.Other, c.schema)
		if err == nil {
			e.encoders[c.part], err = registry.Encoder(ctx, topic, c.part, subject, c.message)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (e *schemaFlags) encode(r *kgo.Record) error {
	for _, part := range []browse.Part{browse.KeyPart, browse.ValuePart} {
		if encoder := e.encoders[part]; encoder != nil {
			if err := encoder.Encode(r); err != nil {
				return err
			}
		}
	}
	return nil
}

// quoteDecoded prepares a line of --input json for encoding with a schema. The encoder wants the JSON text of a key or value, so this
// turns each such part into a string that holds that text: {"value":{"a":1}} becomes {"value":"{\"a\":1}"}. If the line has decoded_key
// or decoded_value, that is taken instead. Mistakes are left for ParseJSON to report.
func (e *schemaFlags) quoteDecoded(line []byte) []byte {
	var object map[string]json.RawMessage
	if len(e.encoders) == 0 || browse.Decode(line).Format != browse.JSON || json.Unmarshal(line, &object) != nil {
		return line
	}
	for part := range e.encoders {
		name := string(part)
		decoded := string(object["decoded_"+name])
		if text := cmp.Or(decoded, string(object[name])); decoded != "" || text != "" && text != "null" && text[0] != '"' {
			object[name], _ = json.Marshal(text) // A string always can be.
		}
	}
	rewritten, _ := json.Marshal(object) // It came from JSON.
	return rewritten
}

// checkDecoded refuses a line whose decoded key or value was edited, if no schema encodes it and so the old bytes would be sent.
func (e *schemaFlags) checkDecoded(ctx context.Context, s *session.Session, line []byte, r *kgo.Record, registry *browse.Registry) error {
	var object map[string]json.RawMessage
	_ = json.Unmarshal(line, &object) // ParseJSON has accepted it.
	record := browse.NewRecord(r, registry)
	for part, decode := range map[browse.Part]func(context.Context) browse.Decoded{"key": record.DecodedKey, "value": record.DecodedValue} {
		given := object["decoded_"+string(part)]
		if given == nil || e.encoders[part] != nil {
			continue
		}
		var was, is any
		d := decode(ctx)
		if d.SchemaID != 0 && json.Unmarshal([]byte(d.Text), &was) == nil && json.Unmarshal(given, &is) == nil && !reflect.DeepEqual(was, is) {
			return fmt.Errorf("decoded_%s differs from %[1]s: add --%[1]s-schema %d to send the edit, or remove the field", part, d.SchemaID)
		} else if d.Text != string(given) {
			e.warned.Do(func() { s.Say("warning: without --%s-schema, an edit of decoded_%[1]s is not sent", part) })
		}
	}
	return nil
}
