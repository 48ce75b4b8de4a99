package syncer

import (
	"fmt"
	"io"
	"strings"
	"syscall"
	"testing"

	"chancery.example/chancery.git/services/extensions/report"
)

func TestEveryWayOfHangingUpIsExplained(t *testing.T) {
	for err, want := range map[error]bool{io.EOF: true, syscall.ECONNRESET: true, syscall.EPIPE: true, syscall.ECONNREFUSED: false} {
		said := unusable[report.Round](fmt.Errorf("a request: %w", err)).Missing[0]
		if got := strings.Contains(said, "a listener for tenants"); got != want {
			t.Errorf("got %q, want the hint: %t", said, want)
		}
	}
}
