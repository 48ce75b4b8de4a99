package server

import (
	"fmt"
	"testing"
	"time"

	"chancery.example/chancery.git/services/extensions/report"
)

func named(id string) report.UnsupportedClient {
	return report.UnsupportedClient{Identity: report.Identity{ClientID: id}}
}

func TestUnsupportedClientsAreLoggedAtABoundedRate(t *testing.T) {
	const pause, attempts = 10 * time.Millisecond, 12_000
	for name, c := range map[string]struct {
		id   func(int) string
		want int
	}{
		"one that retries": {func(int) string { return "telegraf" }, 2},
		"ever new ones":    {func(i int) string { return fmt.Sprint(i) }, unsupportedPerTenant + int(attempts*pause/unsupportedLogPause) - 1},
	} {
		var u unsupportedClients
		got := 0
		for i := range attempts {
			if u.note("", named(c.id(i)), time.Unix(1e9, 0).Add(time.Duration(i)*pause)) {
				got++
			}
		}
		if got != c.want {
			t.Errorf("%s: got %d lines in two minutes, want %d", name, got, c.want)
		}
	}
}

func TestATenantsUnsupportedClientsHideNoOthers(t *testing.T) {
	const acme, globex = "_t0aaaaa-", "_t0bbbbb-"
	var u unsupportedClients
	now := time.Unix(1e9, 0)
	u.note(acme, named("telegraf"), now)
	for i := range 1000 {
		u.note(globex, named(fmt.Sprint(i)), now)
	}
	if got := u.of(acme, now); len(got) != 1 || got[0].ClientID != "telegraf" {
		t.Errorf("the tenant got %v, want only its own client", got)
	}
	if got := len(u.of("", now)); got != 1+unsupportedPerTenant {
		t.Errorf("the operator got %d clients, want %d", got, 1+unsupportedPerTenant)
	}
	if got := u.of("", now.Add(report.UnsupportedWindow+1)); got != nil {
		t.Errorf("got %v after the window, want none", got)
	}
}
