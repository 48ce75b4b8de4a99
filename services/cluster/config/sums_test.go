package config

import (
	"maps"
	"os"
	"path/filepath"
	"testing"
)

func TestAFileOfInitHasTheSumsOfWhatItNames(t *testing.T) {
	dir := t.TempDir()
	own := filepath.Join(dir, "gateway.properties")
	named := filepath.Join(dir, "ca.pem")
	text := InitHeader + "\ncluster.ssl.truststore.location=" + named + "\nssl.keystore.location=" + dir + "/missing.pem\n"
	for name, data := range map[string]string{own: text, named: "a CA", filepath.Join(dir, "other.pem"): "another"} {
		if err := os.WriteFile(name, []byte(data), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	s, err := Read(own, nil)
	if want := map[string]string{own: Sum([]byte(text)), named: Sum([]byte("a CA"))}; err != nil || !maps.Equal(s.Sums, want) {
		t.Errorf("got %v and %v, want %v", s, err, want)
	}
}
