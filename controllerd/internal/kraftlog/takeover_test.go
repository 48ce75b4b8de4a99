package kraftlog

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// kafkaSegment returns the metadata log of an Apache Kafka 4.4 that was restarted three times after its three topics were created.
func kafkaSegment(t testing.TB) []byte {
	t.Helper()
	data, err := os.ReadFile(filepath.Join("../../../services/e2e/testdata/kafka", DirName, segmentName(0)))
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func dirWith(t *testing.T, name string, data []byte) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, name), data, 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestReadTopics(t *testing.T) {
	whole := kafkaSegment(t)
	damaged := slices.Clone(whole)
	damaged[len(damaged)-1]++
	for name, c := range map[string]struct {
		file    string
		data    []byte
		wantErr string
	}{
		"a segment":       {segmentName(0), whole, ""},
		"a snapshot":      {snapshotName(500, 4), whole, ""},
		"a torn tail":     {segmentName(0), whole[:len(whole)-5], ""},
		"a damaged batch": {segmentName(0), damaged, "wrong checksum"},
		"a missing start": {segmentName(7), whole, "lacks the offsets from 0 to 6"},
		"no log":          {"other", nil, "has no topics"},
	} {
		topics, err := ReadTopics(dirWith(t, c.file, c.data))
		switch orders := topics["orders"]; {
		case c.wantErr != "":
			if err == nil || !strings.Contains(err.Error(), c.wantErr) {
				t.Errorf("%s: got %v, want an error with %q", name, err, c.wantErr)
			}
		case err != nil || len(topics) != 3 || orders.ID.IsZero() || orders.LeaderEpoch != 6:
			t.Errorf("%s: got %+v, %v; want three topics, and orders in leader epoch 6", name, topics, err)
		}
	}
}

func FuzzReadTopics(f *testing.F) {
	f.Add(kafkaSegment(f))
	f.Fuzz(func(t *testing.T, segment []byte) {
		if topics, err := ReadTopics(dirWith(t, segmentName(0), segment)); err == nil && len(topics) == 0 {
			t.Error("got neither topics nor an error")
		}
	})
}
