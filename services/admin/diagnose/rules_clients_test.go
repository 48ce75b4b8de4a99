package diagnose

import (
	"slices"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/extensions/report"
)

func TestExposedProducersAreNamedInANote(t *testing.T) {
	f := busy()
	f.exposed = []report.Identity{{Principal: "User:shop", ClientID: "billing", Host: "10.0.0.7", SoftwareName: "librdkafka", SoftwareVersion: "2.16.1"}}
	all := judge(f)
	i := slices.IndexFunc(all, func(x Finding) bool { return x.Check == "exposed-producer" })
	if i < 0 {
		t.Fatalf("got %+v, want exposed-producer", all)
	}
	got := all[i]
	proof := []string{`"billing" of "User:shop" from 10.0.0.7: librdkafka 2.16.1`}
	if got.Severity != Info || !slices.Equal(got.Proof, proof) || !strings.Contains(got.Next, "metadata.recovery.strategy=none") {
		t.Errorf("got %+v, want a note with the proof %q and the setting", got, proof)
	}
}
