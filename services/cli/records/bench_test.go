package records

import (
	"bufio"
	"bytes"
	"io"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/cli/output"
)

func order() *kgo.Record {
	return &kgo.Record{Topic: "orders", Offset: 123456, Timestamp: time.UnixMilli(1_800_000_000_000), Key: []byte("customer-17611"),
		Value: []byte(`{"id":1000000,"customer":"customer-17611","status":"shipped","amount":867.97,"currency":"EUR",` +
			`"items":[{"sku":"A-1033","quantity":5},{"sku":"B-1931","quantity":8}],"note":"leave it at the door","express":false}`)}
}

// BenchmarkConsume measures what 'chancery consume' does with a record that it has fetched, on one core.
func BenchmarkConsume(b *testing.B) {
	for _, c := range []struct{ name, format, filter string }{
		{"table", output.FormatTable, ""}, {"value", formatValue, ""}, {"json", output.FormatJSON, ""},
		{"filter", output.FormatTable, "record.value.amount > 900"},
	} {
		b.Run(c.name, func(b *testing.B) {
			filter, err := browse.NewFilter(c.filter, "")
			if err != nil {
				b.Fatal(err)
			}
			w := &Writer{out: bufio.NewWriter(io.Discard), format: c.format, delimiter: "\n"}
			raw := order()
			b.SetBytes(int64(len(raw.Value)))
			b.ReportAllocs()
			for b.Loop() {
				r := browse.NewRecord(raw, nil)
				match, err := filter.Match(b.Context(), r)
				if match {
					err = w.Write(b.Context(), r, 0)
				}
				if err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// BenchmarkProduce measures how 'chancery produce' turns 10,000 lines of JSON into records, on all cores.
func BenchmarkProduce(b *testing.B) {
	input := bytes.Repeat(append(browse.NewRecord(order(), nil).AppendJSON(b.Context(), nil), '\n'), 10_000)
	b.SetBytes(int64(len(input)))
	b.ReportAllocs()
	for b.Loop() {
		p := recordReader{input: inputAuto, partition: browse.AnyPartition}
		if err := p.records(bytes.NewReader(input), func(_ []byte, _ *kgo.Record, err error) error { return err }); err != nil {
			b.Fatal(err)
		}
	}
}
