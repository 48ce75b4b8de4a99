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

// BenchmarkCheckJSON checks an order of about 200 bytes on all cores. With -cpu 1,2 it shows how the checks scale.
func BenchmarkCheckJSON(b *testing.B) {
	const (
		item  = `{"type":"object","required":["sku"],"properties":{"sku":{"type":"string"},"quantity":{"type":"integer","minimum":1}}}`
		order = `{"type":"object","required":["id","items"],"definitions":{"item":` + item + `},"properties":{"id":{"type":"integer"},
			"customer":{"type":"string"},"status":{"enum":["new","paid","shipped"]},"amount":{"type":"number"},"currency":{"type":"string"},
			"note":{"type":"string"},"express":{"type":"boolean"},"items":{"type":"array","items":`
	)
	payload := []byte(`{"id":1000000,"customer":"customer-17611","status":"shipped","amount":867.97,"currency":"EUR",` +
		`"items":[{"sku":"A-1033","quantity":5},{"sku":"B-1931","quantity":8}],"note":"leave it at the door","express":false}`)
	for _, c := range []struct{ name, items string }{{"inline", item}, {"ref", `{"$ref":"#/definitions/item"}`}} {
		b.Run(c.name, func(b *testing.B) {
			s := parse(b, JSON, order+c.items+"}}}")
			b.ReportAllocs()
			b.ResetTimer()
			b.RunParallel(func(pb *testing.PB) {
				for pb.Next() {
					if err := s.Check(payload); err != nil {
						b.Error(err)
					}
				}
			})
		})
	}
}
