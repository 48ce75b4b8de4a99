package replay

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// A cluster usually accepts any bytes, but a topic's consumers expect one encoding. This file finds the keys and values that would
// break them, each of which is a Misfit. It judges by the topic's subject in the schema registry, and where that does not decide, by
// the topic's newest records.

// newestRecords is how many records show what a topic's consumers are used to.
const newestRecords = 20

// CheckSchemas finds the parts of a record that the topic's consumers cannot decode.
func (f *Fit) CheckSchemas(ctx context.Context, r *kgo.Record) (misfits []Misfit) {
	if tenant.PrefixOf(f.topic.Topic).Cut(f.topic.Topic) == configdef.SchemaTopic {
		const reason = "the schema registry keeps its state in this topic, so a record can change or delete schemas without any check"
		return []Misfit{{Kind: RegistryState, Reason: reason}}
	}
	for _, part := range []browse.Part{browse.KeyPart, browse.ValuePart} {
		isEncoded := part.NamesSchema(r)
		if *part.Of(r) == nil || f.registry == nil || isEncoded && f.Sparing {
			continue
		}
		subject := f.Subjects()[part]
		if isEncoded {
			if reason := f.unreadable(ctx, r, part, subject); reason != "" {
				misfits = append(misfits, Misfit{Kind: Unreadable, Reason: reason, Part: part, Subject: subject})
			}
		} else if subject != "" {
			reason := "the " + string(part) + " is not encoded with the schema " + subject + ", so the topic's consumers may fail on it"
			misfits = append(misfits, Misfit{Kind: Unencoded, Reason: reason, Part: part, Subject: subject})
		} else if !f.Sparing && f.newestAreEncoded(ctx, part) {
			reason := "the " + string(part) + " is not encoded with a schema, and those of the topic's newest records are, so its consumers may fail on it"
			misfits = append(misfits, Misfit{Kind: Unreadable, Reason: reason, Part: part})
		}
	}
	return misfits
}

// newestAreEncoded finds the schemas of a topic whose subjects are named after its records, as with RecordNameStrategy.
func (f *Fit) newestAreEncoded(ctx context.Context, part browse.Part) bool {
	others := f.newestWith(ctx, part)
	return len(others) > 0 && !slices.ContainsFunc(others, func(r *kgo.Record) bool { return !f.schemasOf(part).IsEncoded(ctx, r) })
}

// newestWith returns those of the newest records that have a key, or a value.
func (f *Fit) newestWith(ctx context.Context, part browse.Part) []*kgo.Record {
	return lists.Filter(f.newest(ctx), func(r *kgo.Record) bool { return *part.Of(r) != nil })
}

// unreadable says why the consumers may fail on a key or value that names a schema, or returns "". Without a subject, that is so if
// none of the newest records names one. With a subject, the part must fit it, and be a Protobuf message that the newest records have
// too.
func (f *Fit) unreadable(ctx context.Context, r *kgo.Record, part browse.Part, subject string) string {
	schemas := f.schemasOf(part)
	if subject == "" {
		if !schemas.IsEncoded(ctx, r) {
			return ""
		}
		others := f.newestWith(ctx, part)
		if len(others) == 0 || slices.ContainsFunc(others, part.NamesSchema) {
			return ""
		}
		return fmt.Sprintf("the %s is encoded with a schema, and those of the topic's newest records are not, so its consumers may fail on it", part)
	}
	if err := schemas.Unreadable(ctx, r); err != nil {
		return fmt.Sprintf("the %s does not fit the schema %s, so the topic's consumers may fail on it: %v", part, subject, err)
	}
	message := schemas.MessageOf(ctx, r)
	if message == "" {
		return ""
	}
	if usual := f.usualMessages(ctx, part); len(usual) > 0 && !slices.Contains(usual, message) {
		return fmt.Sprintf("the %s is the message %s, and the topic's newest records have %s, so its consumers may fail on it",
			part, message, strings.Join(usual, " and "))
	}
	return ""
}

// Messages returns the Protobuf messages among which a sender has to choose, if any, and the topic's own if that is clear.
func (f *Fit) Messages(ctx context.Context, part browse.Part) (names []string, own string) {
	if f.registry == nil {
		return nil, ""
	}
	names, sole := f.schemasOf(part).Messages(ctx)
	if names == nil {
		return nil, ""
	}
	switch usual := f.usualMessages(ctx, part); {
	case len(usual) == 0:
		return names, sole
	case len(usual) == 1 && slices.Contains(names, usual[0]):
		return names, usual[0]
	}
	return names, ""
}

func (f *Fit) schemasOf(part browse.Part) *browse.TopicSchemas {
	if f.schemas[part] == nil {
		f.schemas[part] = f.registry.SchemasOf(f.topic.Topic, part)
	}
	return f.schemas[part]
}

func (f *Fit) usualMessages(ctx context.Context, part browse.Part) []string {
	names := lists.Pick(f.newest(ctx), func(r *kgo.Record) (string, bool) {
		name := f.schemasOf(part).MessageOf(ctx, r)
		return name, name != ""
	})
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

// newest reads the topic's newest records, once. It returns those that it can get.
func (f *Fit) newest(ctx context.Context) []*kgo.Record {
	if f.hasNewest {
		return f.newestRecords
	}
	f.hasNewest = true
	ctx, cancel := context.WithTimeout(ctx, lookTime)
	defer cancel()
	if f.mayRead(ctx) {
		page, _ := browse.Search(ctx, f.admin.Client(), browse.Query{Topic: f.topic.Topic, MaxRecords: newestRecords}, browse.NewestFirst)
		f.newestRecords = lists.Map(page.Records, func(r *browse.Record) *kgo.Record { return r.Record })
	}
	return f.newestRecords
}
