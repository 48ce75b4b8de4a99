package report

import "testing"

func TestGatewaysAreNamedAfterTheirHosts(t *testing.T) {
	names := NamesOf([]Service{
		{Kind: "gateway", ID: 2061476581, Host: "pod-a"},
		{Kind: "gateway", ID: 1, Host: "shared"},
		{Kind: "gateway", ID: 2, Host: "shared"},
		{Kind: "gateway", ID: 3},
		{Kind: "coordinator", ID: 3, Host: "pod-a"},
	})
	for text, want := range map[string]string{
		"gateway 2061476581 is unreachable": "gateway pod-a is unreachable",
		"gateway 2":                         "gateway shared/2",
		"gateway 3":                         "gateway 3",
		"gateway pod-a":                     "gateway pod-a",
		"gateway":                           "gateway",
		"node 1":                            "node 1",
	} {
		if got := names.Show(text); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
