package help

import (
	"strings"
	"testing"

	"chancery.example/chancery.git/services/cli/records"
	"chancery.example/chancery.git/services/cli/session"
)

func TestManPage(t *testing.T) {
	page := manPage(session.Env{}.Build(records.Produce))
	for _, want := range []string{".TH PRODUCE 1", `\fB\-k, \-\-key KEY\fP`, `\(aq\et\(aq`, `\-\-bootstrap\-server`, ".SH EXAMPLES\n.nf\n"} {
		if !strings.Contains(page, want) {
			t.Errorf("no %q in\n%s", want, page)
		}
	}
}
