package deploy

import (
	"errors"
	"io"
	"testing"

	"chancery.example/chancery.git/services/extensions/report"
)

func TestOnlyAnUnconfirmedBackupHoldsARollbackUp(t *testing.T) {
	for name, c := range map[string]struct {
		restores     []report.BackupRestore
		err, wantErr error
		wantUses     int
	}{
		"no restore":                    {},
		"a confirmed one":               {restores: []report.BackupRestore{{Confirmed: true}}},
		"an unconfirmed one":            {restores: []report.BackupRestore{{}}, wantUses: 1},
		"a gateway of the last release": {err: report.ErrUnsupported},
		"no answer":                     {err: io.EOF, wantErr: io.EOF},
	} {
		if uses, err := unconfirmedBackups(c.restores, c.err); len(uses) != c.wantUses || !errors.Is(err, c.wantErr) {
			t.Errorf("%s: got %q and %v, want %d uses and %v", name, uses, err, c.wantUses, c.wantErr)
		}
	}
}
