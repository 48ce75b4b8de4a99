package browse

import (
	"encoding/json"
	"reflect"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/grouprecord"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/sharestate"
	"chancery.example/chancery.git/services/kafka/uuid"
)

func (r *Record) mayBeInternal() bool { return strings.HasPrefix(r.Topic, "__") }

// decodeInternal decodes key and value together if the record is a known one of an internal topic.
func (r *Record) decodeInternal() bool {
	if !r.mayBeInternal() {
		return false
	}
	key, value, ok := internalRecord(r.Topic, r.Key, r.Value)
	if ok && r.decoders.Key.decode == nil {
		r.key = internalJSON(r.Key, key)
	}
	if ok && r.decoders.Value.decode == nil {
		r.value = internalJSON(r.Value, value)
	}
	return ok
}

func internalRecord(topic string, k, v []byte) (key, value any, ok bool) {
	switch internaltopic.ShardKindOf(topic) {
	case internaltopic.NoShard:
		return nil, nil, false
	case internaltopic.GroupShard:
		r, err := grouprecord.Decode(k, v)
		key := map[string]any{"Type": r.Type, "Group": r.Group}
		switch {
		case r.Entry != nil:
			key["Group"] = r.Entry.Group
			key["Name"] = r.Entry.Name
			value = r.Entry.Value
		case r.Type == grouprecord.TypeOffsetCommit:
			key["Topic"] = r.Topic
			key["Partition"] = r.Partition
			value = r.Offset
		default:
			value = r.Metadata
		}
		return key, value, err == nil
	case internaltopic.TransactionShard:
		key := new(kmsg.TxnMetadataKey)
		value := new(kmsg.TxnMetadataValue)
		return key, value, key.ReadFrom(k) == nil && (v == nil || value.ReadFrom(v) == nil)
	case internaltopic.ShareShard:
		r, known, err := sharestate.DecodeRecord(k, v)
		return r.Key, r, known && err == nil
	default:
		r, err := remotelog.Decode(v)
		return nil, r, r != nil && err == nil
	}
}

func internalJSON(raw []byte, decoded any) Decoded {
	text, err := json.Marshal(readable(reflect.ValueOf(decoded)))
	if raw == nil || decoded == nil || err != nil {
		return Decode(raw)
	}
	return Decoded{Format: Internal, Text: string(text)}
}

// readable rewrites a decoded record so that its JSON has ids as text and no codec bookkeeping.
func readable(v reflect.Value) any {
	switch {
	case !v.IsValid():
		return nil
	case v.Kind() == reflect.Pointer, v.Kind() == reflect.Interface:
		return readable(v.Elem())
	case v.Kind() == reflect.Struct:
		fields := map[string]any{}
		for f, value := range v.Fields() {
			if f.IsExported() && f.Type != reflect.TypeFor[kmsg.Tags]() {
				fields[f.Name] = readable(value)
			}
		}
		return fields
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() != reflect.Uint8:
		items := make([]any, v.Len())
		for i := range items {
			items[i] = readable(v.Index(i))
		}
		return items
	}
	if id, ok := reflect.TypeAssert[uuid.UUID](v); ok {
		return id.String()
	}
	return v.Interface()
}
