package replica

import (
	"log/slog"
	"strings"
	"testing"
)

func TestJSONLogsNameThePartition(t *testing.T) {
	var line strings.Builder
	slog.New(slog.NewJSONHandler(&line, nil)).Info("log cleaned", "partition", &Replica{topic: "orders"})
	if want := `"partition":"orders-0"`; !strings.Contains(line.String(), want) {
		t.Errorf("got %s, want %s", line.String(), want)
	}
}
