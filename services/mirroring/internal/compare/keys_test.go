package compare

import (
	"context"
	"strings"
	"testing"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// keyed has a word for each offset: a key, with "!" for a tombstone and after "T" in a transaction, "commit", "abort", or a dash.
// The values at even offsets are empty, and the key "a" is written as the empty key.
func keyed(text string) *log {
	l := new(log)
	for _, word := range strings.Fields(text) {
		var batch recordbatch.Header
		switch word {
		case "-":
		case "commit":
			batch = recordbatch.MarkerBatch(7, 0, recordbatch.EndTxnMarker{Type: recordbatch.Commit}, 5)
		case "abort":
			batch = recordbatch.MarkerBatch(7, 0, recordbatch.EndTxnMarker{Type: recordbatch.Abort}, 5)
		default:
			opts := recordbatch.NewOptions()
			value := []byte("v")[:l.end%2]
			word, opts.Transactional = strings.CutPrefix(word, "T")
			if opts.Transactional {
				opts.ProducerID = 7
				opts.ProducerEpoch = 0
				opts.BaseSequence = 0
			}
			key, deleted := strings.CutSuffix(word, "!")
			if deleted {
				value = nil
			}
			b := recordbatch.NewBuilder(nil, opts)
			b.Append(5, []byte(strings.TrimPrefix(key, "a")), value)
			batch, _ = b.Build()
		}
		if batch != nil {
			batch.SetBaseOffset(l.end)
			l.batches = append(l.batches, batch)
		}
		l.end++
	}
	return l
}

func TestKeys(t *testing.T) {
	for _, c := range []struct{ here, there, difference string }{
		{"a b c", "a b c", ""},
		{"a b c a b c", "- - - a b c", ""},
		{"- - - a b c", "a b c a b c", ""},
		{"a a! b", "- - b", ""},
		{"- - b", "a a! b", ""},
		{"a - b", "- - b", "deleted the key of the record at offset 0"},
		{"a b c d e - b c d e", "- - - - - - b c d e", "deleted the key of the record at offset 0"},
		{"- b", "a b", "offset 0 is the last of its key"},
		{"Ta abort b", "- - b", ""},
		{"- - b", "Ta abort b", ""},
		{"a - Ta abort", "- - Ta abort", "deleted the key"},
		{"a Ta commit", "- Ta commit", ""},
		{"Ta a commit", "- a commit", ""},
		{"a - Ta", "- - Ta", "deleted the key"},
		{"a Tb", "a Tb", ""},
		{"Ta - a", "- - a", "has lost its marker"},
		{"Ta - Tb commit", "- - Tb commit", "deleted the key"},
	} {
		for _, limit := range []int{1, maxOneSidedKeys} {
			p := &Pair{Local: keyed(c.here), Source: sourceLog{keyed(c.there)}, Codecs: recordbatch.NewCodecs()}
			got, err := p.keys(t.Context(), limit)
			if err != nil || !strings.Contains(got, c.difference) || (got == "") != (c.difference == "") {
				t.Errorf("with room for %d keys: got %q (%v), want %+v", limit, got, err, c)
			}
		}
	}
}

func TestKeysWaitsForTheRecordThatExplainsAMissingOne(t *testing.T) {
	here := keyed("a b a")
	here.end = 2
	p := &Pair{Local: growing{here}, Source: sourceLog{keyed("- b a")}, Codecs: recordbatch.NewCodecs()}
	if got, err := p.Keys(t.Context()); got != "" || err != nil {
		t.Errorf("got %q (%v), want no difference", got, err)
	}
}

// growing has one more offset after each description.
type growing struct{ *log }

func (l growing) Describe(ctx context.Context) (*storagev1.MirrorLog, error) {
	defer func() { l.end++ }()
	return l.log.Describe(ctx)
}

func TestVerifyComparesTheKeysOfCompactedLogs(t *testing.T) {
	for there, difference := range map[string]string{"- b a": "", "- - a": "deleted the key"} {
		p := &Pair{Local: keyed("a b a"), Source: sourceLog{keyed(there)}, Codecs: recordbatch.NewCodecs(), SourceCompacts: true}
		got := p.Verify(t.Context(), report.Position{EndOffset: -1})
		if !got.KeysLeft {
			t.Errorf("%s: got %+v, want keys that are left to compare", there, got)
		}
		newKeyChecks().complete(t.Context(), uuid.UUID{}, &got, p.Keys)
		if got.KeysLeft || !strings.Contains(got.Difference, difference) || (got.Difference == "") != (difference == "") {
			t.Errorf("%s: got %+v, want the difference %q", there, got, difference)
		}
	}
}
