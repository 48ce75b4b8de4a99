package app

import (
	"log/slog"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/lib/config"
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
