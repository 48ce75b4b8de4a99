package schema

// IndexFit says what becomes of a record's message indexes if they are read with another spelling of the writer's schema. Spellings
// differ in whether the entry of a map counts as a nested message: generated code counts it, and a text with map<K, V> does not.
type IndexFit int8

// The fits, from the best to the worst.
const (
	// SameMessages means that every record is read as it was written.
	SameMessages IndexFit = iota
	// MissingMessages means that records of some nested messages fail to be read.
	MissingMessages
	// OtherMessages means that records of some nested messages are silently read as another message.
	OtherMessages
)

// CompareIndexes takes two schemas with one NormalizedKey. Formats without indexes always fit.
func CompareIndexes(reader, writer *Schema) IndexFit {
	if writer.format != Protobuf {
		return SameMessages
	}
	return compareIndexes(reader.Protobuf(), writer.Protobuf())
}

func compareIndexes(reader, writer scope) IndexFit {
	worst := SameMessages
	read := reader.Messages()
	for i, written := range all(writer.Messages()) {
		switch {
		case written.IsMapEntry():
		case i >= read.Len() || read.Get(i).IsMapEntry():
			worst = max(worst, MissingMessages)
		case read.Get(i).Name() != written.Name():
			return OtherMessages
		default:
			worst = max(worst, compareIndexes(read.Get(i), written))
		}
	}
	return worst
}
