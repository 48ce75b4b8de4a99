package schema

import "testing"

func BenchmarkCheck(b *testing.B) {
	for _, c := range []struct {
		format        Format
		text, payload string
	}{
		{Avro, record(`{"name":"s","type":"string"},{"name":"n","type":["null","long"]}`), "\x0ahello\x02\x0e"},
		{Protobuf, proto3(`string s = 1; int64 n = 2;`), "\x00\x0a\x05hello\x10\x07"},
		{JSON, `{"type":"object","properties":{"s":{"type":"string"},"n":{"type":"integer"}}}`, `{"s":"hello","n":7}`},
	} {
		b.Run(string(c.format), func(b *testing.B) {
			s := parse(b, c.format, c.text)
			payload := []byte(c.payload)
			b.ReportAllocs()
			for b.Loop() {
				if err := s.Check(payload); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
