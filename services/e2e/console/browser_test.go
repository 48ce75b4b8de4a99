//go:build browser

package console

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
)

func runScript(t *testing.T, script, console string) {
	cmd := exec.CommandContext(t.Context(), "node", script)
	cmd.Env = append(os.Environ(), "CONSOLE="+console, "NODE_PATH="+filepath.Join(testkit.Root(t), ".bin/browser/node_modules"))
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	check(t, cmd.Run())
}

func TestBrowser(t *testing.T) {
	l := testkit.NewLogins(t)
	c := startSecure(t, l, func() string { return l.CA.Token("carol", nil) }, nil)
	var orders []*kgo.Record
	for i := range 30 {
		orders = append(orders, withHeader(kgo.KeyStringRecord(fmt.Sprint("order-", i), fmt.Sprintf(`{"amount":%d,"currency":"EUR"}`, i)), "trace", fmt.Sprint("t-", i)))
	}
	c.topic("orders", 1, orders...)
	c.commit("billing", "orders", 20)
	const hostile = "<script>window.ran=1</script><img src=x onerror=window.ran=1>\u202egpj.exe"
	c.topic("hostile", 1, withHeader(kgo.KeyStringRecord(hostile, `{"a":"`+hostile+`"}`), hostile, hostile))
	c.commit(hostile, "hostile", 0)
	runScript(t, "browser.test.js", c.url)
}
