package console

import (
	"net"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
)

func TestTheConsoleShowsWhoHasUsedUpATenantsConnections(t *testing.T) {
	slots.Parallel(t)
	acme := testkit.FreeAddress(t)
	c := start(t, properties{
		"listeners":                      "PLAINTEXT://" + testkit.FreeAddress(t) + ",ACME://" + acme,
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,ACME:PLAINTEXT", "tenant.listener.names": "ACME", "console.listener.names": "ACME",
	})
	visit(t, "http://"+c.Admin, nil).post("/tenants/acme/create?listeners=ACME&max.connections=2").want(200)
	for _, id := range []string{"leak-1", "leak-2"} {
		conn, err := net.Dial("tcp", acme)
		testkit.Must(t, err)
		defer conn.Close()
		conn.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID(id)).AppendRequest(nil, &kmsg.MetadataRequest{}, 1))
		_, err = conn.Read(make([]byte, 1))
		testkit.Must(t, err)
	}
	v := visit(t, c.url, nil)
	v.await("/connections?q=leak", "and others")
	if above, _, _ := strings.Cut(v.get("/connections?q=leak").body, `class="two-lines"`); !strings.Contains(above, "Most connections") {
		t.Error("got the list first, want the sums above it")
	}

	c.Run("tenants alter acme max.connections=10")
	for range 5 { // The page's own connections would count only if a gateway reported while it was loading.
		v.await("/tenants?name=acme", "Connections 2 10")
	}
	wantText(t, c.Shell().Run("chancery quotas set --client-id leak-1 producer_byte_rate=1MB"), `write "@acme/leak-1"`)
}
