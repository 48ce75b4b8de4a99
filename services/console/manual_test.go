package console

import (
	"strings"
	"testing"
)

func TestManualLinks(t *testing.T) {
	got, err := renderMarkdown("## Skip it\n[a](../lag.md#metrics) [b](node-gone.md) [c](architecture/relay.md) [d](#skip-it) ![e](e.png) <script>\n")
	const want = `<a href="/runbooks/lag#metrics">a</a> <a href="/runbooks/node-gone">b</a> c <a href="#skip-it">d</a>  <!--`
	if err != nil || !strings.Contains(string(got), want) || !strings.Contains(string(got), `<h2 id="skip-it">`) {
		t.Errorf("got %s and %v, want %s below a heading with an id", got, err, want)
	}
}
