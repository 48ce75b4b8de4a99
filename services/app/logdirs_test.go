package app_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/app"
)

func TestAMissingLineLeavesNoLogsBehind(t *testing.T) {
	t.Chdir(t.TempDir())
	flags := app.AllFlags{Dir: "data", KafkaListen: "127.0.0.1:0", KafkaListenGiven: true}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	refused := func(flags app.AllFlags, lines ...string) {
		t.Helper()
		if err := startAll(t, flags, lines...); err == nil || !strings.Contains(err.Error(), "--set log.dirs=") {
			t.Fatalf("with %q: got %v, want a refusal with its remedy", lines, err)
		}
	}
	must(startAll(t, flags, "log.dirs=disk", "metadata.log.dir=data/metadata"))
	refused(flags)
	refused(flags, "metadata.log.dir=data/metadata")
	overriding := flags
	overriding.DirGiven = true
	refused(overriding, "log.dirs=disk")
	if _, err := os.Stat(filepath.Join("data", "data")); err == nil {
		t.Error("a refused start has created the default log directory")
	}

	must(startAll(t, flags, "log.dirs=disk,data/data"))
	refused(flags)

	must(startAll(t, flags, "log.dirs=data/data"))
	must(os.Rename("data", "moved"))
	flags.Dir = "moved"
	must(startAll(t, flags))
	must(os.RemoveAll(filepath.Join("moved", "data")))
	must(startAll(t, flags))
}
