package app

import (
	"log/slog"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/cluster/config"
)

func TestAJoinedProcessEndsIfNeitherHalfCanStart(t *testing.T) {
	withoutControllers, err := config.Load("", nil)
	if err != nil {
		t.Fatal(err)
	}
	node := Options{Target: Storaged, Settings: withoutControllers, Logger: slog.New(slog.DiscardHandler)}
	gateway := node
	gateway.Target = Gateway
	err = RunJoined(t.Context(), node, gateway, func(*Process) { t.Error("a half became ready") })
	for _, want := range []string{"the storaged of this process cannot start", "the gateway of this process cannot start"} {
		if err == nil || strings.Count(err.Error(), want) != 1 {
			t.Errorf("got %v, want an error that says %q once", err, want)
		}
	}
}
