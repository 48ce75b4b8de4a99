package api

import (
	"reflect"
	"slices"
	"sync"
)

// entryNames are the fields by which kmsg's requests and responses say what an entry is about.
var entryNames = []string{
	"Topic", "TopicID", "Partition", "Group", "GroupID", "TransactionalID", "ProducerID", "Key", "User",
	"ResourceType", "ResourceName", "Type", "Name",
}

// unknownValues are what Kafka puts into the fields of a failed entry, where that is not kmsg's default.
var unknownValues = map[string]any{
	"BaseOffset": int64(-1), "HighWatermark": int64(-1), "LowWatermark": int64(-1), "Offset": int64(-1),
	"NodeID": int32(-1), "Port": int32(-1), "RecordBatches": []byte{}, "Metadata": new(""),
}

// echo makes a list of an error response from a list of the request: each entry repeats its names, and gets the error. It finds the
// fields once, since a request may have millions of entries.
type echo struct {
	// blank is an entry without names and error.
	blank reflect.Value
	// code and message are the indexes of those fields, if an entry has them.
	code, message []int
	// names and lists are what an entry takes from that of the request.
	names, lists []echoedField
}

// echoedField has the indexes of a field in the two entries. from is nil if the request's entry is a bare name or number.
type echoedField struct {
	from, to []int
	list     *echo
}

// echoes has the echo for each pair of types of entries.
var echoes sync.Map

func echoOf(from, to reflect.Type) *echo {
	if e, ok := echoes.Load([2]reflect.Type{from, to}); ok {
		return e.(*echo)
	}
	code, hasError := to.FieldByName("ErrorCode")
	message, _ := to.FieldByName("ErrorMessage")
	e := &echo{blank: withDefaults(reflect.New(to).Elem()), code: code.Index, message: message.Index}
	for field := range to.Fields() {
		if value, ok := unknownValues[field.Name]; ok {
			e.blank.FieldByIndex(field.Index).Set(reflect.ValueOf(value))
		}
		isName := slices.Contains(entryNames, field.Name)
		if from.Kind() != reflect.Struct {
			if isName && e.names == nil {
				e.names = []echoedField{{to: field.Index}}
			}
			continue
		}
		switch source, ok := from.FieldByName(field.Name); {
		case ok && isName:
			e.names = append(e.names, echoedField{from: source.Index, to: field.Index})
		case ok && field.Type.Kind() == reflect.Slice && (!hasError || field.Name == "Entity"): // A quota's name is a list.
			e.lists = append(e.lists, echoedField{source.Index, field.Index, echoOf(source.Type.Elem(), field.Type.Elem())})
		}
	}
	echoes.Store([2]reflect.Type{from, to}, e)
	return e
}

// appendAll adds an entry to a response's list for each one in the request's.
func (e *echo) appendAll(f failure, from, to reflect.Value) {
	first := to.Len()
	to.Grow(from.Len())
	to.SetLen(first + from.Len())
	for i := range from.Len() {
		source := from.Index(i)
		entry := to.Index(first + i)
		entry.Set(e.blank)
		if e.code != nil {
			entry.FieldByIndex(e.code).SetInt(int64(f.code))
		}
		if e.message != nil {
			entry.FieldByIndex(e.message).Set(reflect.ValueOf(f.message))
		}
		for _, field := range e.names {
			name := source
			if field.from != nil {
				name = source.FieldByIndex(field.from)
			}
			setName(entry.FieldByIndex(field.to), name)
		}
		for _, field := range e.lists {
			field.list.appendAll(f, source.FieldByIndex(field.from), entry.FieldByIndex(field.to))
		}
	}
}

// setName allows for a name that is nullable in the response only.
func setName(to, name reflect.Value) {
	if to.Kind() == reflect.Pointer && name.Kind() == reflect.String {
		name = reflect.ValueOf(new(name.String()))
	}
	to.Set(name)
}
