package console

import (
	"net"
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
	visit(t, c.url, nil).await("/connections?q=leak", "and others")
}
