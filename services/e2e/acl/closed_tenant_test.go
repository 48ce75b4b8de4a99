package acl

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
)

func TestAClosedTenantIsShownAndRebuiltClosed(t *testing.T) {
	slots.Parallel(t)
	start := func() *testkit.Cluster {
		return testkit.Connect(t, []string{testkit.StartAll(t, testkit.AllOptions{}).Bootstrap})
	}
	shows := func(c *testkit.Cluster, command, pattern string) {
		t.Helper()
		got := c.Run(command)
		if !regexp.MustCompile("(?is)" + pattern).MatchString(got) {
			t.Errorf("%s: got\n%s\nwant %s", command, got, pattern)
		}
	}
	c := start()
	rebuilt := start()
	c.Run("tenants create beta listeners=OLD principals=User:alice")
	c.Run("tenants alter beta listeners=BETA principals=")
	shows(c, "tenants describe beta", `closed\W+true.*former.principals\W+User:alice.*former.listeners\W+OLD`)
	shows(c, "tenants describe beta -o json", `"closed": ?"true".*"former_principals".*User:alice.*"former_listeners".*OLD`)
	file := filepath.Join(t.TempDir(), "cluster.yaml")
	c.Run("export --only tenants > " + file)
	if text, err := os.ReadFile(file); err != nil || !regexp.MustCompile(`#.*User:alice`).Match(text) {
		t.Errorf("got the export %s, %v; want a comment that names the former principal", text, err)
	}
	rebuilt.Run("apply --execute -f " + file)
	shows(rebuilt, "tenants describe beta", `closed\W+true`)

	testkit.Must(t, os.WriteFile(file, []byte("tenants:\n  beta:\n    listeners: BETA\n"), 0o600))
	rebuilt.Run("apply --prune --execute -f " + file)
	shows(rebuilt, "tenants describe beta", `closed\W+true`)
}
