package cli_test

import (
	"encoding/json"
	"testing"

	"chancery.example/chancery.git/services/testkit"
)

func TestPerf(t *testing.T) {
	t.Parallel()
	all := testkit.StartAll(t, testkit.AllOptions{})
	shell := testkit.NewShell(t, all.Bootstrap)
	var got struct {
		Records, Bytes int64
		LatencyMs      *struct{ P50, P99, Max float64 } `json:"latency_ms"`
	}
	measure := func(line string) {
		t.Helper()
		got.LatencyMs = nil
		if out := shell.Run("chancery perf " + line + " --warm-up 0s -o json 2>/dev/null"); json.Unmarshal([]byte(out), &got) != nil {
			t.Fatalf("%s: %s", line, out)
		}
		if l := got.LatencyMs; got.Records == 0 || got.Bytes != 100*got.Records || l != nil && (l.P50 <= 0 || l.P50 > l.P99 || l.P99 > l.Max) {
			t.Errorf("%s: got %+v with latencies %+v", line, got, l)
		}
	}
	expect(t, shell, "chancery topics create mine -p 2", "created")
	measure("produce --topic mine --record-size 100 --limit 1MB --duration 1h")
	if got.Records != 10_000 || got.LatencyMs == nil {
		t.Errorf("got %+v, want 10000 records with latencies", got)
	}
	expect(t, shell, "chancery consume mine -o name | wc -l", "10000")
	expect(t, shell, "chancery perf latency --topic mine", "has records")
	measure("consume --record-size 100 --limit 1MB --duration 3s")
	if got.LatencyMs != nil {
		t.Errorf("got latencies %+v for reading alone", got.LatencyMs)
	}
	measure("latency --record-size 100 --rate 10kB --duration 3s")

	expect(t, shell, "chancery perf produce -c max.message.bytes=100 --duration 1h", "MESSAGE_TOO_LARGE")
	expect(t, shell, "chancery perf produce -r 3", "cannot create a topic")
	expect(t, shell, `mkfifo lines; chancery perf latency --duration 1h 2>lines & { read -r first; kill $!; cat; } <lines; wait`, "interrupted")
	if topics := shell.Run("chancery topics list -o name"); topics != "mine\n" {
		t.Errorf("got the topics\n%swant only the one that was named", topics)
	}
}
