//go:build browser

package console

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
)

func runScript(t *testing.T, script, console string) {
	cmd := exec.CommandContext(t.Context(), "node", script)
	cmd.Env = append(os.Environ(), "CONSOLE="+console, "NODE_PATH="+filepath.Join(testkit.Root(t), ".bin/browser/node_modules"))
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	check(t, cmd.Run())
}

func TestBrowserInCI(t *testing.T) {
	l := testkit.NewLogins(t)
	c := startSecure(t, l, func() string { return l.CA.Token("carol", nil) }, nil)
	var orders []*kgo.Record
	for i := range 30 {
		orders = append(orders, withHeader(kgo.KeyStringRecord(fmt.Sprint("order-", i), fmt.Sprintf(`{"amount":%d,"currency":"EUR"}`, i)), "trace", fmt.Sprint("t-", i)))
	}
	c.topic("orders", 1, orders...)
	c.Commit("billing", "orders", 20)
	const hostile = "<script>window.ran=1</script><img src=x onerror=window.ran=1>\u202egpj.exe"
	c.topic("hostile", 1, withHeader(kgo.KeyStringRecord(hostile, `{"a":"`+hostile+`"}`), hostile, hostile))
	c.Commit(hostile, "hostile", 0)
	runScript(t, "browser.test.js", c.url)
}

// TestBrowserRecords leaves its screenshots in the folder that SCREENSHOTS names, if it is set.
func TestBrowserRecords(t *testing.T) {
	c := start(t)
	var orders []*kgo.Record
	for i := range 12 {
		value := fmt.Sprintf(`{"id":%d,"note":%q,"buyer":{"name":"=Buyer %[1]d","city":"%[3]s"}}`, i, strings.Repeat("far from view ", 20), []string{"Oslo", `K\u00f6ln`}[i%2])
		orders = append(orders, withHeader(kgo.KeyStringRecord(fmt.Sprint("order-", i), value), "trace-id", fmt.Sprint("t-", i)))
	}
	c.topic("orders", 2, orders...)
	c.topic("packed", 1, kgo.KeyStringRecord("\x00\x00\x00\x00\x00\x00\x04\xd2", "\x0a\x22A street that is longer than a row\x10\x05"))
	c.topic("ledger", 1)
	check(t, c.begin("ledger", "a", "undone", 0).EndTransaction(t.Context(), kgo.TryAbort))
	check(t, c.begin("ledger", "a", "booked", 0).EndTransaction(t.Context(), kgo.TryCommit))
	c.begin("ledger", "a", "waiting", 0)
	c.topic("prices", 1, kgo.KeyStringRecord("pear", `{"cents":80}`), kgo.KeyStringRecord("fig", `{"cents":5}`),
		kgo.KeyStringRecord("apple", `{"cents":60}`), kgo.KeyStringRecord("pear", `{"cents":95}`), &kgo.Record{Key: []byte("fig")})
	c.Commit("shop", "prices", 2)
	runScript(t, "records.test.js", c.url)
}

func TestBrowserTenants(t *testing.T) {
	c := startTenant(t)
	settings := filepath.Join(t.TempDir(), "client.properties")
	t.Setenv("COPIED_SETTINGS", settings)
	runScript(t, "tenants.test.js", c.url)

	testkit.Run(t, "topics", "create", "invoices", "--command-config", settings)
	visit(t, c.url, nil).get("/topics").want(200, "@globex/invoices")
	c.wantChange("globex", "what.name=max.topics", "result=OK", "client_id=chancery-console")
	c.wantChange("api=AlterUserScramCredentials", "SCRAM-SHA-512", "result=OK", "client_id=chancery-console")
	copied, err := os.ReadFile(settings)
	check(t, err)
	if password := regexp.MustCompile(`password="(.+)"`).FindSubmatch(copied)[1]; strings.Contains(c.Log(), string(password)) {
		t.Error("the log has the password")
	}
}

func TestBrowserHistory(t *testing.T) { runScript(t, "history.test.js", startWithHistory(t).url) }
