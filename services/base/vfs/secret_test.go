package vfs_test

import (
	"os"
	"path/filepath"
	"testing"

	"chancery.example/chancery.git/services/base/vfs"
)

func TestASecretDoesNotInheritAnOpenMode(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(path, []byte("old"), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := vfs.WriteSecret(path, []byte("new")); err != nil {
		t.Fatal(err)
	}
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	if data, _ := os.ReadFile(path); string(data) != "new" || info.Mode() != 0o600 {
		t.Errorf("got %q with the mode %v, want the new text for the owner alone", data, info.Mode())
	}
}
