package segmentindex

import (
	"encoding/binary"
	"fmt"
)

// AbortedTxnBytes is the size of an entry of a transaction index.
const AbortedTxnBytes = 34

// AbortedTxn is an aborted transaction, as stored in the transaction index of the segment that holds its marker.
type AbortedTxn struct {
	ProducerID int64
	// First is the offset of its first record, and Last that of its marker.
	First, Last int64
	// LastStable is the last stable offset once this transaction completed: no reader below it needs to look at later entries.
	LastStable int64
}

// EncodeAborted returns the entries of a transaction index.
func EncodeAborted(list ...AbortedTxn) []byte {
	var data []byte
	for _, t := range list {
		data = binary.BigEndian.AppendUint16(data, 0)
		for _, v := range [...]int64{t.ProducerID, t.First, t.Last, t.LastStable} {
			data = binary.BigEndian.AppendUint64(data, uint64(v))
		}
	}
	return data
}

// ParseAborted reads a transaction index.
func ParseAborted(data []byte) ([]AbortedTxn, error) {
	if len(data)%AbortedTxnBytes != 0 {
		return nil, fmt.Errorf("a transaction index of %d bytes ends in a partial entry", len(data))
	}
	out := make([]AbortedTxn, 0, len(data)/AbortedTxnBytes)
	for ; len(data) > 0; data = data[AbortedTxnBytes:] {
		if version := binary.BigEndian.Uint16(data); version != 0 {
			return nil, fmt.Errorf("version %d of an aborted transaction", version)
		}
		field := func(i int) int64 { return int64(binary.BigEndian.Uint64(data[2+8*i:])) }
		out = append(out, AbortedTxn{ProducerID: field(0), First: field(1), Last: field(2), LastStable: field(3)})
	}
	return out, nil
}
