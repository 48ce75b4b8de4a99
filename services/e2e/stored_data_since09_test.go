package e2e_test

import (
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/tiered"
	"chancery.example/chancery.git/services/testkit/wait"
)

// storedListeners are the addresses of the operator and of the tenant globex, in the data of 0.9 and later releases.
type storedListeners struct{ operator, globex string }

func newStoredListeners(t *testing.T) storedListeners {
	return storedListeners{testkit.FreeAddress(t), testkit.FreeAddress(t)}
}

func (l storedListeners) properties() map[string]string {
	properties := storedDataProperties()
	maps.Copy(properties, map[string]string{
		"listeners":                      fmt.Sprintf("PLAINTEXT://%s,GLOBEX://%s", l.operator, l.globex),
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,GLOBEX:PLAINTEXT", "tenant.listener.names": "GLOBEX",
		"rlmm.config.remote.log.metadata.topic.num.partitions": "1",
	})
	return properties
}

// writeDataSince09 adds history that only index objects list, a shared topic and both kinds of suspension. The cluster stores its
// settings and the store's marker by itself.
func writeDataSince09(t *testing.T, l storedListeners) {
	bootstrap := []string{l.operator}
	tiered.FillHistory(t, bootstrap, "archive")
	tiered.AwaitTrim(t, bootstrap)
	c := testkit.Connect(t, bootstrap)
	for _, line := range []string{
		"tenants create acme", "tenants create debtor", "tenants create globex listeners=GLOBEX",
		"topics create @acme/prices @globex/own", "produce @acme/prices tea", "tenants share @acme/prices --with globex --as catalog",
		"tenants suspend debtor", "tenants suspend globex --read-only", "configs set cluster log.remote.storage.enable=true",
	} {
		c.Run(line)
	}
}

func openDataSince09(t *testing.T, dir string) storedListeners {
	store := filepath.Join(dir, "remote")
	markers := func() []string {
		found, _ := filepath.Glob(filepath.Join(store, "owner/*/store.*")) // The pattern is valid.
		return found
	}
	storedMarkers := markers()
	storedSegments := len(tiered.RemoteObjects(t, store))
	if len(storedMarkers) != 1 || len(tiered.IndexObjects(store)) == 0 {
		t.Fatalf("the archive has the markers %q and the index objects %q, want one and some", storedMarkers, tiered.IndexObjects(store))
	}
	l := newStoredListeners(t)
	all := testkit.StartAll(t, testkit.AllOptions{Dir: dir, Properties: l.properties()})
	bootstrap := []string{l.operator}
	checkAndExtendData(t, bootstrap)
	tiered.ReadFrom(t, bootstrap, "archive", 0, 0, tiered.HoursOfHistory+1)

	tiered.Fill(t, bootstrap, "history", 0, storedRecords+50, 3*storedRecords)
	wait.For(t, "an upload into the release's store", func() bool { return len(tiered.RemoteObjects(t, store)) > storedSegments })
	if got := markers(); !slices.Equal(got, storedMarkers) {
		t.Errorf("got the markers %q, want the release's %q", got, storedMarkers)
	}

	shell := testkit.NewShell(t, l.operator)
	expect := func(line, want string) {
		t.Helper()
		if got := shell.Run("chancery " + line); !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("%s: got %q, want a match of %q", line, got, want)
		}
	}
	expect("tiering convert --admin "+all.Admin, "already")
	expect("configs get cluster", `log.remote.storage.enable +true(?s:.*)log.retention.ms +forever`)
	expect("tenants describe debtor", `suspended +true`)
	expect("consume catalog -o value -b "+l.globex, `^tea\n$`)
	expect("produce own x -b "+l.globex, "POLICY_VIOLATION")
	shell.MustRun("chancery tenants resume globex && chancery produce own x -b " + l.globex)
	return l
}
