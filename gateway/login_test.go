package gateway_test

import (
	"crypto/tls"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/fake"
	"chancery.example/chancery.git/services/testkit/pki"
)

// dialSASL connects to a new SASL_SSL gateway whose sessions last three seconds of a clock.
func dialSASL(t *testing.T, c *fake.Cluster, now *clock) *client {
	ca := pki.New(t)
	k := dial(t, serveAt(t, now.now, c, map[string]string{
		"listener.security.protocol.map": "PLAINTEXT:SASL_SSL", "ssl.keystore.location": ca.Issue("server").File,
		"sasl.enabled.mechanisms": "PLAIN", "connections.max.reauth.ms": "3000",
		"listener.name.plaintext.plain.sasl.jaas.config": `PlainLoginModule required user_a="b";`,
	}))
	k.nc = tls.Client(k.nc, &tls.Config{RootCAs: ca.Pool, ServerName: "localhost"})
	return k
}

func plainLogin() (handshake, authenticate kmsg.Request) {
	return &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"}, &kmsg.SASLAuthenticateRequest{Version: 2, SASLAuthBytes: []byte("\x00a\x00b")}
}

func TestReauthenticationBetweenPipelinedRequests(t *testing.T) {
	c := fake.NewCluster(1)
	c.AddTopic("a", 1)
	segment, err := os.CreateTemp(t.TempDir(), "segment")
	if err != nil {
		t.Fatal(err)
	}
	defer segment.Close()
	c.Node(1).KeepInFile(segment)
	k := dialSASL(t, c, newClock())
	batch := batchOf(t, 300, 1000, -1)
	handshake, authenticate := plainLogin()
	k.send(&kmsg.ApiVersionsRequest{}, handshake, authenticate, produce(9, "a", 0, batch), handshake, authenticate, fetch(12, "a", from(0, 0)))
	for len(k.sent) > 0 {
		switch resp := k.recv().(type) { // recv checks the order.
		case *kmsg.SASLAuthenticateResponse:
			if resp.ErrorCode != 0 || resp.SessionLifetimeMillis != 3000 {
				t.Errorf("got %+v, want a session of 3000 ms", resp)
			}
		case *kmsg.FetchResponse:
			if got := len(resp.Topics[0].Partitions[0].RecordBatches); got != len(batch) {
				t.Errorf("fetched %d bytes, want %d", got, len(batch))
			}
		}
	}
}

func TestRequestAfterSessionExpiryIsNotExecuted(t *testing.T) {
	c := fake.NewCluster(1)
	now := newClock()
	id := c.AddTopic("a", 1)
	k := dialSASL(t, c, now)
	k.send(plainLogin())
	k.recv()
	k.recv()
	now.advance(4 * time.Second)
	k.send(produce(9, "a", 0, batchOf(t, 1, 10, -1)))
	k.closed()
	if end := c.Node(1).End(id, 0); end != 0 {
		t.Errorf("the log ends at %d, want 0", end)
	}
}
