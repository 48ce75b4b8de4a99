package clientquota

import (
	"testing"

	"chancery.example/chancery.git/services/cluster/metadata"
)

func TestPrecedence(t *testing.T) {
	removed := map[metadata.QuotaEntity]bool{{}: true}
	lookup := func(e metadata.QuotaEntity) map[string]float64 {
		if removed[e] {
			return map[string]float64{ConsumerByteRate: 1}
		}
		return map[string]float64{ProducerByteRate: 1}
	}
	for _, want := range [][2]string{
		{`user="u" client-id=""`, `user="u" client-id=""`},
		{`user="u" client-id=<default>`, `user="u" client-id=""`},
		{`user="u"`, `user="u"`},
		{`user=<default> client-id=""`, `user="u" client-id=""`},
		{`user=<default> client-id=<default>`, `user="u" client-id=""`},
		{`user=<default>`, `user="u"`},
		{`client-id=""`, `client-id=""`},
		{`client-id=<default>`, `client-id=""`},
		{},
	} {
		m, _ := Resolve(lookup, ProducerByteRate, "u", "")
		if got := [2]string{Describe(m.Entity), Describe(m.Group)}; got != want {
			t.Errorf("got entity and group %q, want %q", got, want)
		}
		removed[m.Entity] = true
	}
}
