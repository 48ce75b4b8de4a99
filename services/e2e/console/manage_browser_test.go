//go:build browser

package console

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
)

func TestBrowserBelowAPath(t *testing.T) {
	c := startBelowPath(t, testkit.NewLogins(t))
	c.topic("orders", 1, kgo.StringRecord("a"), kgo.StringRecord("b"), kgo.StringRecord("c"))
	c.Commit("billing", "orders", 1)
	c.tier("archive")
	c.workQueue()
	c.mirror()
	runScript(t, "manage.test.js", c.url)
}
