package docs_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/dustin/go-humanize"

	"chancery.example/chancery.git/services/kafka/tenant"
)

func TestTenantLimitsAreListedWithTheirDefaults(t *testing.T) {
	_, section, _ := strings.Cut(read(t, "docs/tasks/tenant-limits.md"), "\n## The limits\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for l := range tenant.LimitCount {
		d := l.Definition()
		value := "none"
		switch {
		case d.Default == 0:
		case d.Unit.IsSize():
			value = fmt.Sprint(float64(d.Default)/(1<<20), " MiB")
		default:
			value = humanize.Comma(d.Default)
		}
		if want := fmt.Sprintf("\n| `%s` | %s | %s |", d.Key, value, d.CountedBy); !strings.Contains(section, want) {
			t.Errorf("the table lacks the row%s", want)
		}
	}
	if got := strings.Count(section, "\n| `"); got != int(tenant.LimitCount) {
		t.Errorf("got %d rows, want %d", got, tenant.LimitCount)
	}
}
