//go:build browser

package console

import "testing"

func TestBrowserFigures(t *testing.T) {
	c := startWithHistory(t)
	c.mirror()
	runScript(t, "figures.test.js", c.url)
}
