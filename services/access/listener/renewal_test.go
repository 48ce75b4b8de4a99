package listener

import (
	"log/slog"
	"testing"

	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/testkit/pki"
)

func TestARenewalKeepsTheAdvertisedNames(t *testing.T) {
	ca := pki.New(t)
	for name, c := range map[string]struct {
		hosts   []string
		allowed string
		loads   bool
	}{
		"without a name that is not advertised": {[]string{"kafka.example", "*.kafka.example"}, "false", true},
		"without the listener's name":           {[]string{"*.kafka.example"}, "false", false},
		"without the brokers' names":            {[]string{"kafka.example"}, "false", false},
		"on purpose":                            {nil, "true", true},
	} {
		file := ca.Issue("gateway", "kafka.example", "*.kafka.example", "former.example").File
		e := Endpoint{Name: "SSL", Protocol: SSL}
		e.Advertised.Host = "kafka.example"
		server, err := newTLSServer(configdef.NewNode(map[string]string{"ssl.keystore.location": file, "ssl.allow.san.changes": c.allowed}), e, "b{id}.")
		if err != nil {
			t.Fatal(err)
		}
		next := ca.Issue("gateway", c.hosts...)
		pki.Write(t, file, next.PEM)
		store := server.store.Load()
		store.Reload(slog.New(slog.DiscardHandler))
		if store.Certificate().Leaf.Equal(next.TLS.Leaf) != c.loads || (store.Err() == nil) != c.loads {
			t.Errorf("%s: got the names %v and the error %v, want it loaded: %t", name, store.Certificate().Leaf.DNSNames, store.Err(), c.loads)
		}
	}
}
