package console

import (
	"crypto/tls"
	"fmt"
	"net/http/httptest"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/fakeregistry"
	"chancery.example/chancery.git/services/testkit/pki"
	"chancery.example/chancery.git/services/testkit/slots"
)

func TestEachTenantHasItsOwnRegistry(t *testing.T) {
	slots.Parallel(t)
	registry := func(field, token string) *httptest.Server {
		schema := fmt.Sprintf(`{"type":"record","name":"R","fields":[{"name":%q,"type":"string"}]}`, field)
		server := httptest.NewUnstartedServer(&fakeregistry.Registry{Authorization: token, Answers: map[string]any{"/schemas/ids/1": map[string]string{"schema": schema}}})
		t.Cleanup(server.Close)
		return server
	}
	logins := testkit.NewLogins(t)
	shared := registry("salary", "Bearer shared")
	acme := registry("anvil", "")
	shared.Start()
	acme.TLS = &tls.Config{Certificates: []tls.Certificate{logins.Server.TLS}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: logins.TLS().RootCAs}
	acme.StartTLS()
	file := filepath.Join(t.TempDir(), "registries.properties")
	pki.Write(t, file, fmt.Appendf(nil, "bearer.auth.token=shared\ntenant.acme.url=%s\ntenant.acme.ssl.keystore.location=%s\ntenant.acme.ssl.truststore.location=%s\n",
		acme.URL, logins.Client.File, logins.CA.File))

	kafka := []string{testkit.FreeAddress(t), testkit.FreeAddress(t), testkit.FreeAddress(t)}
	pages := []string{"http://" + testkit.FreeAddress(t), "http://" + testkit.FreeAddress(t), "http://" + testkit.FreeAddress(t)}
	c := start(t, properties{
		"listeners": fmt.Sprintf("PLAINTEXT://%s,ACME://%s,GLOBEX://%s", kafka[0], kafka[1], kafka[2]), "tenant.listener.names": "ACME,GLOBEX",
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,ACME:PLAINTEXT,GLOBEX:PLAINTEXT",
		"console.listeners":              pages[0] + "," + pages[1] + "," + pages[2], "console.listener.names": "PLAINTEXT,ACME,GLOBEX",
		"console.schema.registry.url": shared.URL, "console.schema.registries.file": file,
	})
	for name, listener := range map[string]string{"acme": "ACME", "globex": "GLOBEX"} {
		testkit.CreateTenant(t, c.Admin, name, "listeners="+listener)
	}
	for i, want := range [][]string{{"salary", "!anvil"}, {"anvil", "!salary"}, {"!anvil", "!salary"}} {
		v := visit(t, pages[i], nil)
		v.post("/new-topic", "name", "t").want(200)
		check(t, connect(t, kafka[i]).ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("\x00\x00\x00\x00\x01\x02x")}).FirstErr())
		v.get("/topics/t/records").want(200, want...)
	}

	acme.Close()
	check(t, connect(t, kafka[1]).ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("\x00\x00\x00\x00\x02\x02x")}).FirstErr())
	got := visit(t, pages[1], nil).get("/topics/t/records?q=nothing")
	got.want(got.StatusCode, "cannot use the schema registry", "!No match")
}
