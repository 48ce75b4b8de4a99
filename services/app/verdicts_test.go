package app

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/cluster/config"
	"chancery.example/chancery.git/services/kafka/configdef"
)

func TestIgnoredPluginsAreWarnedOf(t *testing.T) {
	for set, want := range map[string]bool{
		"create.topic.policy.class.name=com.example.Policy":        true,
		"create.topic.policy.class.name=":                          false,
		"listener.name.a.plain.sasl.login.class=com.example.Login": true,
		"metric.reporters=com.example.Reporter":                    true,
		"replica.selector.class=com.example.Selector":              true,
		"replica.selector.class=" + configdef.RackAwareSelector:    false,
		"num.partitions=3": false,
	} {
		settings, err := config.Load("", []string{set})
		if err != nil {
			t.Fatal(err)
		}
		var log strings.Builder
		logChanges(Options{Settings: settings, Logger: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))})
		if key, _, _ := strings.Cut(set, "="); strings.Contains(log.String(), key) != want {
			t.Errorf("%s: logged %q, want a warning: %v", set, log.String(), want)
		}
	}
}

func TestBucketWithoutAStore(t *testing.T) {
	flags := DefaultAllFlags()
	flags.Dir = t.TempDir()
	complete := func() (*config.Settings, error) {
		s, err := config.Load("", []string{"remote.log.storage.system.enable=true", "rsm.config.bucket=b", "admin.listeners="})
		if err != nil {
			t.Fatal(err)
		}
		return s, CompleteAll(s, flags)
	}
	if _, err := complete(); err == nil || !strings.Contains(err.Error(), "class.name is not set") {
		t.Errorf("a new store: got %v, want a refusal that names the missing key", err)
	}
	remote := filepath.Join(flags.Dir, remoteFolder)
	if err := os.Mkdir(remote, 0o755); err != nil {
		t.Fatal(err)
	}
	s, err := complete()
	if got := s.Map()["rsm.config.dir.path"]; err != nil || got != remote {
		t.Errorf("an existing store: got %q and %v, want %s", got, err, remote)
	}
	if got := fmt.Sprint(judgeSettings(All, s)); !strings.Contains(got, "nothing goes to the bucket") {
		t.Errorf("got %s, want a warning about the bucket", got)
	}
}

func TestSingleServicesReportKafkasVariables(t *testing.T) {
	s, err := config.Load("", nil)
	if err != nil {
		t.Fatal(err)
	}
	IgnoreVariables(s, []string{"KAFKA_NUM_PARTITIONS=3", "KAFKA_HOME=/opt"})
	if len(s.Ignored) != 1 || s.Ignored["KAFKA_NUM_PARTITIONS"] == "" {
		t.Errorf("got %v, want only KAFKA_NUM_PARTITIONS", s.Ignored)
	}
}
