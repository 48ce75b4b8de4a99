package listener

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"net"
	"net/netip"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/testkit/pki"
)

// slowCPU makes each step of a login take a millisecond, and adds up what is charged.
type slowCPU struct{ steps, chargedNanos atomic.Int64 }

func (*slowCPU) Wait(context.Context) {}

func (c *slowCPU) Charge(worked time.Duration, _ int64) {
	c.steps.Add(1)
	c.chargedNanos.Add(int64(worked))
	time.Sleep(time.Millisecond)
}

func pipeFrom(s *Server, address string) net.Conn {
	client, socket := net.Pipe()
	c := &Conn{Stream: socket, Socket: socket, Address: netip.MustParseAddr(address), server: s, listener: s.listeners["X"]}
	s.start(c, func(c *Conn) Handler { return whoAmI{c} })
	return client
}

// serverWithTLS also returns the configuration of its clients.
func serverWithTLS(t *testing.T) (*Server, *tls.Config) {
	ca := pki.New(t)
	s := mustServer(t, SSL, "ssl.keystore.location="+ca.Issue("server").File)
	return s, &tls.Config{RootCAs: ca.Pool, ServerName: "localhost", CurvePreferences: []tls.CurveID{tls.X25519}}
}

func wantLogin(t *testing.T, c net.Conn, send []byte) {
	t.Helper()
	if got := verdict(c, send); !strings.HasPrefix(got, "User:") {
		t.Errorf("got %q, want a login", got)
	}
}

// wantHandshake uses one goroutine, because fake time stands still while another one waits for the client's mutex.
func wantHandshake(t *testing.T, c net.Conn, config *tls.Config) {
	t.Helper()
	if _, err := ReadFrame(tls.Client(c, config), 0, 1<<10); err != nil {
		t.Errorf("got %v, want a login", err)
	}
}

func TestHandshakesTakeTurnsByAddress(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	synctest.Test(t, func(t *testing.T) {
		s, client := serverWithTLS(t)
		cpu := new(slowCPU)
		s.deps.LoginCPU = cpu
		began := time.Now()
		var storm sync.WaitGroup
		for range 12 * slotsPerProcessor {
			storm.Go(func() { wantHandshake(t, pipeFrom(s, "192.0.2.1"), client) })
		}
		synctest.Wait()
		wantHandshake(t, pipeFrom(s, "192.0.2.2"), client)
		if took := time.Since(began); took > 10*time.Millisecond {
			t.Errorf("another address has logged in after %s, want it to wait for a few logins only", took)
		}
		storm.Wait()
		want := time.Duration(cpu.steps.Load()) * time.Millisecond / slotsPerProcessor
		if took := time.Since(began); took < want || took > want*11/10 {
			t.Errorf("the storm took %s, want %s: all slots, and no more", took, want)
		}
	})
}

// deafConn reads nothing until the test ends.
type deafConn struct {
	net.Conn
	ended <-chan struct{}
}

func (c deafConn) Read([]byte) (int, error) {
	<-c.ended
	return 0, net.ErrClosed
}

func TestClientsThatDoNotReadHoldUpNoLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, client := serverWithTLS(t)
		for range 3 * s.logins.steps.Size() {
			go tls.Client(deafConn{pipeFrom(s, "192.0.2.1"), t.Context().Done()}, client).Handshake()
		}
		synctest.Wait()
		began := time.Now()
		wantHandshake(t, pipeFrom(s, "192.0.2.1"), client)
		if took := time.Since(began); took > 0 {
			t.Errorf("the login took %s, want no wait", took)
		}
	})
}

// The millisecond stands for a round of a busy scheduler.
func TestSASLLoginsDoNotWaitForEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := mustServer(t, SASLPlaintext, plainEnabled, plainUsers)
		s.deps.LoginCPU = new(slowCPU)
		began := time.Now()
		var logins sync.WaitGroup
		for range 300 {
			logins.Go(func() { wantLogin(t, pipeFrom(s, "192.0.2.1"), plainLogin("secret")) })
		}
		logins.Wait()
		if took := time.Since(began); took != 2*time.Millisecond {
			t.Errorf("the logins took %s, want a millisecond for each of their two messages", took)
		}
	})
}

func TestLoginsThatWaitForTheirProviderHoldUpNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const providerDelay = 5 * time.Second
		ca := pki.New(t)
		keys := t.TempDir() + "/jwks.json"
		pki.Write(t, keys, ca.JWKS())
		s := mustServer(t, SASLPlaintext, "sasl.enabled.mechanisms=PLAIN,OAUTHBEARER", plainUsers, "sasl.oauthbearer.jwks.endpoint.url=file:"+keys,
			"sasl.oauthbearer.expected.audience="+pki.Audience, "sasl.oauthbearer.expected.issuer="+pki.Issuer)
		cpu := new(slowCPU)
		s.deps.LoginCPU = cpu
		time.AfterFunc(providerDelay, func() { s.listeners["X"].oauth.Run(t.Context(), s.deps.Logger) })

		token := "n,,\x01auth=Bearer " + ca.Token("bob", nil) + "\x01\x01"
		frames := kmsg.NewRequestFormatter().AppendRequest(nil, &kmsg.SASLHandshakeRequest{Mechanism: "OAUTHBEARER"}, 1)
		frames = append(binary.BigEndian.AppendUint32(frames, uint32(len(token))), token...)
		var waiting sync.WaitGroup
		for range 3 * s.logins.steps.Size() {
			waiting.Go(func() { wantLogin(t, pipeFrom(s, "192.0.2.1"), frames) })
		}
		time.Sleep(time.Second)
		began := time.Now()
		wantLogin(t, pipeFrom(s, "192.0.2.1"), plainLogin("secret"))
		if took := time.Since(began); took != 2*time.Millisecond {
			t.Errorf("a login with a password took %s, want a millisecond for each of its two messages", took)
		}
		waiting.Wait()
		if mean := time.Duration(cpu.chargedNanos.Load() / cpu.steps.Load()); mean > maxMessageCost {
			t.Errorf("a message was charged %s of CPU, want its wait left out", mean)
		}
	})
}
