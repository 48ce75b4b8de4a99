package clustersettings

import (
	"maps"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/extensions/report"
)

func TestGatewaysBeside(t *testing.T) {
	for name, c := range map[string]struct {
		// places has the machine's name and the admin port's host of storaged1, storaged2, gateway1 and gateway2.
		places string
		// want has the last letter of the gateway's name, by node.
		want map[int32]string
	}{
		"addresses":       {"a/10.0.0.1 b/10.0.0.2 b/10.0.0.2 a/10.0.0.1", map[int32]string{1: "2", 2: "1"}},
		"names":           {"a/a.test b/b.test a/10.0.0.1 c/10.0.0.3", map[int32]string{1: "1"}},
		"cloned machines": {"a/10.0.0.1 a/10.0.0.2 a/10.0.0.2 a/10.0.0.3", map[int32]string{2: "1"}},
		"private ports":   {"a/127.0.0.1 b/127.0.0.1 a/127.0.0.1 b/127.0.0.1", map[int32]string{1: "1", 2: "2"}},
		"one host":        {"a/127.0.0.1 a/127.0.0.1 a/127.0.0.1 a/127.0.0.1", nil},
		"pods":            {"a/10.0.0.1 b/10.0.0.2 c/10.0.0.3 d/10.0.0.4", nil},
		"nothing":         {"/ / / b/10.0.0.2", nil},
	} {
		w := founded(t)
		for i, process := range []string{"storaged1", "storaged2", "gateway1", "gateway2"} {
			machine, host, _ := strings.Cut(strings.Fields(c.places)[i], "/")
			m, incarnation := w.register(process)
			declaration, err := Read(w.image).Declare(m, incarnation, File{Place: process, Setup: &report.Setup{Machine: machine, AdminAddress: host + ":9644"}})
			if err != nil {
				t.Fatal(err)
			}
			w.apply(declaration)
		}
		got := Read(w.image).GatewaysBeside()
		if !maps.EqualFunc(got, c.want, func(id int32, last string) bool { return id == w.members["gateway"+last].ID }) {
			t.Errorf("%s: got %v among %v, want %v", name, got, w.members, c.want)
		}
	}
}
