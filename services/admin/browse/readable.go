package browse

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/schema"
)

// TopicSchemas compares the keys or the values of records with the schemas of their topic. It is not safe for concurrent use.
type TopicSchemas struct {
	registry *Registry
	part     Part
	subject  string
	writers  map[schema.ID]*writer
}

// writer is the schema that a record names, and so was written with. judged means that Unreadable has seen a record with it.
type writer struct {
	Version
	parsed *schema.Schema
	err    error
	judged bool
}

// maxWriters bounds the lookups, since binary data can look like any id.
const maxWriters = 20

// SchemasOf asks the registry nothing yet.
func (r *Registry) SchemasOf(topic string, part Part) *TopicSchemas {
	owner, topic := r.Of(topic)
	return &TopicSchemas{owner, part, part.subject(topic), map[schema.ID]*writer{}}
}

// writerOf returns the schema that a record names, and the bytes after its id. It returns nil for a record that names none, and for any
// new id once maxWriters were looked up.
func (t *TopicSchemas) writerOf(ctx context.Context, r *kgo.Record) (_ *writer, payload []byte) {
	data := *t.part.Of(r)
	id, payload, err := schema.Unframe(data, t.part.idHeader(r))
	if data == nil || err != nil {
		return nil, nil
	}
	if t.writers[id] == nil && len(t.writers) < maxWriters {
		w := new(writer)
		w.Version, w.err = t.registry.byID(ctx, schemaID{id, t.subject})
		if w.err == nil {
			w.parsed, w.err = t.registry.Parse(ctx, w.Version, nil)
		}
		t.writers[id] = w
	}
	return t.writers[id], payload
}

func (t *TopicSchemas) latest(ctx context.Context) (*schema.Schema, error) {
	v, err := t.registry.byVersion(ctx, t.subject, Latest, false)
	if err != nil {
		return nil, err
	}
	return t.registry.Parse(ctx, v, nil)
}

// IsEncoded reports whether a record names a schema that the registry has.
func (t *TopicSchemas) IsEncoded(ctx context.Context, r *kgo.Record) bool {
	w, _ := t.writerOf(ctx, r)
	return w != nil && w.err == nil
}

// Unreadable says why a consumer with the subject's schemas cannot read a record that names a schema. Only the first record of each
// schema is judged, so that a long input costs little.
func (t *TopicSchemas) Unreadable(ctx context.Context, r *kgo.Record) error {
	w, payload := t.writerOf(ctx, r)
	if w == nil || w.judged {
		return nil
	}
	w.judged = true
	if errors.Is(w.err, errNotRegistered) {
		return errors.New("it names a schema that is not in the registry")
	}
	reader, err := t.latest(ctx)
	if err := errors.Join(w.err, err); err != nil {
		return fmt.Errorf("its schema could not be compared: %w", err)
	}
	if err := w.parsed.Check(payload); err != nil {
		return fmt.Errorf("it is not a value of the schema that it names: %w", err)
	}
	differences := schema.Incompatibilities(reader, w.parsed)
	if len(differences) == 0 {
		return nil
	}
	draft := w.Version
	draft.Subject = t.subject
	// An earlier version of the topic's own subject passes, even if the latest cannot read it.
	if own, err := t.registry.Lookup(ctx, draft); err == nil && own.Version > 0 { // The topic's consumers have to cope with its history.
		return nil
	}
	return fmt.Errorf("it has another schema, which the latest version cannot read: %s", differences[0])
}

// Messages returns the names among which the subject's latest schema leaves a choice. There are none unless it is Protobuf.
// sole is set if only one of them is not nested in another.
func (t *TopicSchemas) Messages(ctx context.Context) (names []string, sole string) {
	latest, err := t.latest(ctx)
	if err != nil || latest.Format() != schema.Protobuf || len(latest.RecordNames()) < 2 {
		return nil, ""
	}
	names = latest.RecordNames()
	outermost := lists.Filter(names, func(name string) bool {
		return !slices.Contains(names, name[:max(0, strings.LastIndex(name, "."))])
	})
	if len(outermost) == 1 {
		sole = outermost[0]
	}
	return names, sole
}

// MessageOf returns the name of a record's Protobuf message, or nothing.
func (t *TopicSchemas) MessageOf(ctx context.Context, r *kgo.Record) string {
	w, payload := t.writerOf(ctx, r)
	if w == nil || w.err != nil || w.parsed.Format() != schema.Protobuf {
		return ""
	}
	name, _ := w.parsed.RecordName(payload) // An error leaves no name.
	return name
}
