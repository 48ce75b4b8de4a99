//go:build browser

package console

import (
	"net/http"
	"testing"

	"chancery.example/chancery.git/services/testkit"
)

func TestBrowserGateways(t *testing.T) {
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{Storage: 1, Gateways: 3, Zones: 3, Controllers: 1, Coordinators: 1})
	resp, err := http.Get("http://" + p.Process("gateway-1").Addresses["admin"] + "/console")
	check(t, err)
	resp.Body.Close()
	p.Kill("gateway-3")
	runScript(t, "gateways.test.js", resp.Request.URL.String())
}
