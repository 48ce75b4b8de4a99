package tiered

import (
	"context"
	"fmt"
	"io/fs"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

// CheckStore has the store's differences from the metadata repaired, which killed instances may have left, and wants none then.
func CheckStore(t *testing.T, p *testkit.Playground) {
	t.Helper()
	var admins []string
	for _, process := range p.StatusJSON() {
		if strings.HasPrefix(process.Name, "tiering-") {
			admins = append(admins, process.Addresses["admin"])
		}
	}
	slices.Sort(admins)
	// With --older-than 0s a copy that is still in progress counts as a difference, so wait for the last ones to finish.
	ctx, cancel := context.WithTimeout(t.Context(), testkit.RecoveryTime)
	defer cancel()
	fsck := func(args ...string) error {
		args = append([]string{"tiering", "fsck", "--admin", strings.Join(admins, ",")}, args...)
		if l := testkit.LoginFor(p.Bootstrap); l != nil {
			args = append(args, "--keystore", filepath.Join(p.Dir(), "certs", "admin.pem"), "--truststore", l.CAFile)
		}
		if out, err := exec.CommandContext(ctx, testkit.Binary(t), args...).CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w\n%s", strings.Join(args, " "), err, out)
		}
		return nil
	}
	wait.Within(ctx, t, "the last copies to finish", func() (bool, error) {
		err := fsck("--repair", "--older-than", "0s")
		return err == nil || !strings.Contains(err.Error(), "unfinished"), err
	})
	if err := fsck(); err != nil {
		t.Fatal(err)
	}
}

// IndexObjects returns the files of the index objects in a store that is a directory.
func IndexObjects(store string) []string {
	found, _ := filepath.Glob(filepath.Join(store, "v1/*/*/*/*/*.idx")) // The pattern is valid.
	return found
}

// RemoteObjects are the segments in a store, as the directory in which it has its files shows them.
func RemoteObjects(t *testing.T, dir string) []string {
	t.Helper()
	var out []string
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() && (strings.HasSuffix(path, ".log") || strings.HasSuffix(path, ".seg")) {
			out = append(out, path)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return out
}
