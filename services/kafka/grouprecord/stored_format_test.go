package grouprecord

import (
	"fmt"
	"testing"

	"chancery.example/chancery.git/services/testkit/golden"
)

func TestStoredFormats(t *testing.T) {
	format := golden.Format[Record]{
		Encode: func(r Record) []byte {
			switch r.Type {
			case TypeOffsetCommit:
				return golden.Join(AppendOffsetKey(nil, r.Group, r.Topic, r.Partition), AppendOffsetValue(nil, r.Offset))
			case TypeGroupMetadata:
				return golden.Join(AppendGroupKey(nil, r.Group), AppendGroupValue(nil, r.Metadata))
			}
			value, _ := AppendValue(nil, r.Entry.Value)
			return golden.Join(AppendEntryKey(nil, r.Entry), value)
		},
		Decode: func(data []byte) (Record, error) { return Decode(golden.Split(data)) },
	}
	for name, edit := range map[string]func(*Record){
		"classic-group":   func(r *Record) { r.Type = TypeGroupMetadata },
		"expiring-offset": func(r *Record) { r.Type = TypeOffsetCommit },
		"offset": func(r *Record) {
			r.Type = TypeOffsetCommit
			r.Offset.ExpireTimestampMs = NoTimestamp
		},
	} {
		format.Sample = func(fill func(any)) (r Record) {
			fill(&r)
			edit(&r)
			return r
		}
		format.Check(t, name)
	}
	for recordType, spec := range entryTypes {
		format.Sample = func(fill func(any)) Record {
			e := &Entry{Type: recordType, Group: "group", Name: "name", Value: spec.newValue()}
			fill(e.Value)
			return Record{Type: recordType, Entry: e}
		}
		format.Check(t, fmt.Sprintf("%s-%d", spec.groupType, recordType))
	}
}
