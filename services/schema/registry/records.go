package registry

import (
	"bytes"
	"cmp"
	"crypto/md5" //nolint:gosec // Confluent's GUIDs are MD5; identity is decided by SHA-256.
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"maps"

	"chancery.example/chancery.git/services/schema"
)

// Record is a record of the topic. A nil value is a tombstone.
type Record struct{ Key, Value []byte }

// The key types that are read. Records of others stay in the topic untouched.
const (
	schemaKey        = "SCHEMA"
	configKey        = "CONFIG"
	modeKey          = "MODE"
	deleteSubjectKey = "DELETE_SUBJECT"
	// markKey is a type whose records other registries ignore. Ours have a subject that begins with markPrefix.
	markKey    = "NOOP"
	markPrefix = "chancery:"
)

// key is a record's key. The empty subject stands for the whole registry.
type key struct {
	Type    string `json:"keytype"`
	Subject string `json:"subject"`
	Version int32  `json:"version"`
}

// encode writes the bytes that Confluent's registry writes, since compaction compares bytes.
func (k key) encode() []byte {
	subject := []byte("null")
	if k.Subject != "" {
		subject = encode(k.Subject)
	}
	if k.Type == schemaKey {
		return fmt.Appendf(nil, `{"keytype":"%s","subject":%s,"version":%d,"magic":1}`, k.Type, subject, k.Version)
	}
	return fmt.Appendf(nil, `{"keytype":"%s","subject":%s,"magic":0}`, k.Type, subject)
}

func encode(value any) []byte {
	var out bytes.Buffer
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(value) // It holds only what JSON can.
	return bytes.TrimSuffix(out.Bytes(), []byte("\n"))
}

// object is JSON whose unknown fields are kept.
type object map[string]json.RawMessage

// take moves a field into a variable, which stays as it is if the field is missing.
func (o object) take(name string, into any) error {
	raw, ok := o[name]
	if !ok {
		return nil
	}
	delete(o, name)
	return json.Unmarshal(raw, into)
}

// field returns the zero value for a field that is missing or of another type.
func field[T any](o object, name string) (value T) {
	if raw, ok := o[name]; ok {
		_ = json.Unmarshal(raw, &value)
	}
	return value
}

type reference struct {
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Version int32  `json:"version"`
}

// content is what an id names.
type content struct {
	Format     schema.Format   `json:"schemaType,omitempty"`
	References []reference     `json:"references,omitempty"`
	Metadata   json.RawMessage `json:"metadata,omitempty"`
	RuleSet    json.RawMessage `json:"ruleSet,omitempty"`
	Text       string          `json:"schema"`
}

// settle gives what was decoded from JSON its one spelling.
func (c *content) settle() {
	c.Format = cmp.Or(c.Format, schema.Avro)
	c.Metadata = merge(c.Metadata)
	c.RuleSet = merge(c.RuleSet)
}

type digest [sha256.Size]byte

func (c content) digest() digest { return sha256.Sum256(encode(c)) }

// guid is a function of the content, so that two registries give a schema the same one.
func (c content) guid(salt string) string {
	b := []byte(c.Text)
	for _, r := range c.References {
		b = binary.BigEndian.AppendUint32(append(b, r.Name+r.Subject...), uint32(r.Version))
	}
	sum := md5.Sum(append(append(append(b, c.Metadata...), c.RuleSet...), salt...)) //nolint:gosec // See the import.
	return fmt.Sprintf("%x-%x-%x-%x-%x", sum[:4], sum[4:6], sum[6:8], sum[8:10], sum[10:])
}

// mark is the value of a record that keeps ids from being issued again: all up to ID.
type mark struct {
	ID int32 `json:"id"`
	// Digest is that of the schema which had the id before it was deleted for good.
	Digest string `json:"digest,omitempty"`
}

func decodeVersion(k key, o object) (*version, error) {
	e := &entry{}
	v := &version{subject: k.Subject, number: k.Version, entry: e}
	err := errors.Join(
		o.take("id", &e.id), o.take("guid", &e.guid), o.take("deleted", &v.deleted), o.take("schema", &e.Text), o.take("schemaType", &e.Format),
		o.take("references", &e.References), o.take("metadata", &e.Metadata), o.take("ruleSet", &e.RuleSet))
	if err == nil && (e.id <= 0 || v.number <= 0 || v.subject == "" || e.Text == "") {
		err = errors.New("expected a subject, a version, an id and a schema")
	}
	delete(o, "subject")
	delete(o, "version")
	if len(o) > 0 {
		v.unknown = encode(o)
	}
	e.settle()
	return v, err
}

func (v *version) key() key { return key{schemaKey, v.subject, v.number} }

// value returns the value of the version's record.
func (v *version) value(deleted bool) object {
	o := objectOf(v.unknown)
	maps.Copy(o, objectOf(encode(v.view())))
	if v.Format == schema.Avro {
		delete(o, "schemaType")
	}
	o["deleted"] = encode(deleted)
	return o
}

// objectOf takes what was encoded here. It returns an empty object for nil.
func objectOf(encoded []byte) object {
	o := object{}
	_ = json.Unmarshal(encoded, &o)
	return o
}
