package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestLargeFilesAreRefused(t *testing.T) {
	path := filepath.Join(t.TempDir(), "dump.log")
	if err := os.WriteFile(path, []byte(strings.Repeat("#", 16<<20+1)), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		file string
		sets []string
	}{
		"properties":     {path, nil},
		"a secret":       {"", []string{"config.providers=file", "ssl.key.password=${file:" + path + ":key}"}},
		"without a size": {"/dev/zero", nil},
	} {
		if _, err := Read(c.file, c.sets); err == nil || !strings.Contains(err.Error(), "larger than 16 MiB") {
			t.Errorf("%s: got %v, want the limit", name, err)
		}
	}
}
