package configdef

import "testing"

func TestListenerPrecedence(t *testing.T) {
	const key = "sasl.oauthbearer.expected.issuer"
	node := NewNode(map[string]string{key: "all", "listener.name.a." + key: "listener", "listener.name.a.oauthbearer." + key: "mechanism"})
	for _, c := range [][3]string{{"A", "OAUTHBEARER", "mechanism"}, {"A", "PLAIN", "listener"}, {"A", "", "listener"}, {"AB", "OAUTHBEARER", "all"}} {
		if got := SASLOAuthBearerExpectedIssuer.Of(node.ForListener(c[0], c[1])); got != c[2] {
			t.Errorf("listener %s, mechanism %q: got %q, want %q", c[0], c[1], got, c[2])
		}
	}
	for name, want := range map[string]bool{"listener.name.a.oauthbearer." + key: true, "listener.name.a.plain.nonsense": false} {
		if got := KnownBrokerName(name); got != want {
			t.Errorf("KnownBrokerName(%s) = %v, want %v", name, got, want)
		}
	}
}
