package diagnose

import (
	"slices"
	"testing"
	"time"

	"chancery.example/chancery.git/services/extensions/report"
)

func TestEveryDiagnosisAnnouncesTheEndOfACertificate(t *testing.T) {
	const day = 24 * time.Hour
	for name, c := range map[string]struct {
		life, left time.Duration
		renewed    bool
		want       Severity
	}{
		"a year's, in time":              {365 * day, 15 * day, false, ""},
		"a year's, late":                 {365 * day, 13 * day, true, Warning},
		"of an unknown length":           {0, 13 * day, false, Warning},
		"a day's, just before a renewal": {day, 8 * time.Hour, false, ""},
		"a day's, overdue":               {day, 5 * time.Hour, true, Warning},
		"an hour's, never renewed":       {time.Hour, 50 * time.Minute, false, Warning},
		"an hour's, renewed":             {time.Hour, 30 * time.Minute, true, ""},
		"expired":                        {365 * day, -time.Minute, false, Critical},
	} {
		f := fitForProduction()
		v := report.Validity{CertificateExpiry: f.now.Add(c.left), CertificateRenewed: c.renewed}
		if c.life > 0 {
			v.CertificateStart = v.CertificateExpiry.Add(-c.life)
		}
		f.processes[0].Listeners[0].Validity = v
		var got Severity
		for _, finding := range judge(f) {
			got = finding.Severity
		}
		if got != c.want {
			t.Errorf("%s: got the severity %q, want %q", name, got, c.want)
		}
	}
}

func TestOnlyAClusterFromInitIsToldToDeploy(t *testing.T) {
	for fromInit, want := range map[bool][]string{true: {"chancery deploy --dir DIR --renew --execute"}, false: nil} {
		f := fitForProduction()
		f.processes[3].CertificateExpiry = f.now.Add(time.Hour)
		f.processes[3].FromInit = fromInit
		if got := judge(f); len(got) != 1 || !slices.Equal(got[0].Commands, want) {
			t.Errorf("from init %t: got %+v, want one finding with the commands %q", fromInit, got, want)
		}
	}
}
