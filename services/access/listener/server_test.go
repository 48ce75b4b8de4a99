package listener

import (
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/testkit/pki"
)

const (
	plainEnabled = "sasl.enabled.mechanisms=PLAIN"
	plainUsers   = `listener.name.x.plain.sasl.jaas.config=a.PlainLoginModule required user_alice="secret";`
)

// whoAmI tells the client who it is.
type whoAmI struct{ *Conn }

func (whoAmI) APIVersions([]byte) ([]byte, error) { return make([]byte, 6), nil }
func (c whoAmI) Serve() {
	c.WriteFrame(fmt.Appendf(nil, "%s from %s, tokens %v", c.Principal, c.Address, c.TokenRequests))
	io.Copy(io.Discard, c.Stream)
}

func newServer(t *testing.T, protocol Protocol, settings ...string) (*Server, error) {
	properties := map[string]string{"listeners": "X://127.0.0.1:0", "listener.security.protocol.map": "X:" + protocol.String()}
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		properties[key] = value
	}
	node := configdef.NewNode(properties)
	endpoints, err := Endpoints(node, api.Broker)
	if err != nil {
		return nil, err
	}
	return New(Config{Node: node, Endpoints: endpoints}, Deps{
		Image: func() metadata.Reader { return metadata.Empty("c") }, Now: time.Now, Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
	})
}

func mustServer(t *testing.T, protocol Protocol, settings ...string) *Server {
	s, err := newServer(t, protocol, settings...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s
}

// dial connects over TCP, and starts the server if it is not running.
func dial(t *testing.T, s *Server) net.Conn {
	if s.sockets == nil {
		if _, err := s.Listen(); err != nil {
			t.Fatal(err)
		}
		s.Serve(func(c *Conn) Handler { return whoAmI{c} })
	}
	c, err := net.Dial("tcp", s.sockets[0].Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// pipe connects in memory, for tests with a fake clock.
func pipe(s *Server) net.Conn {
	client, socket := net.Pipe()
	s.start(&Conn{Stream: socket, Socket: socket, server: s, listener: s.listeners["X"]}, func(c *Conn) Handler { return whoAmI{c} })
	return client
}

// plainLogin is a handshake and a raw token.
func plainLogin(password string) []byte {
	b := kmsg.NewRequestFormatter().AppendRequest(nil, &kmsg.SASLHandshakeRequest{Mechanism: "PLAIN"}, 1)
	token := "\x00alice\x00" + password
	return append(binary.BigEndian.AppendUint32(b, uint32(len(token))), token...)
}

// verdict sends bytes and returns who the server takes the client for.
func verdict(c net.Conn, send []byte) string {
	go c.Write(send)
	for {
		if frame, err := ReadFrame(c, 0, 1<<10); err != nil {
			return "closed"
		} else if bytes.HasPrefix(frame, []byte("User:")) {
			return string(frame)
		}
	}
}

func TestPrincipals(t *testing.T) {
	ca := pki.New(t)
	bob := ca.Issue("Bob").TLS
	stranger := pki.New(t).Issue("Bob").TLS
	const anonymous, alice = "User:ANONYMOUS from 127.0.0.1, tokens false", "User:alice from 127.0.0.1, tokens true"
	for name, c := range map[string]struct {
		protocol    Protocol
		setting     string
		certificate tls.Certificate
		proxy, want string
	}{
		"certificate":            {protocol: SSL, certificate: bob, want: "User:CN=Bob,O=Test from 127.0.0.1, tokens true"},
		"no certificate":         {protocol: SSL, want: "closed"},
		"another CA":             {protocol: SSL, certificate: stranger, want: "closed"},
		"requested, none":        {protocol: SSL, setting: "ssl.client.auth=requested", want: anonymous},
		"requested, another CA":  {protocol: SSL, setting: "ssl.client.auth=requested", certificate: stranger, want: "closed"},
		"TLS 1.2":                {protocol: SASLSSL, setting: "ssl.cipher.suites=TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384", want: alice},
		"mapped":                 {protocol: SSL, setting: "ssl.principal.mapping.rules=RULE:CN=(.*),.*/$1/L", certificate: bob, want: "User:bob from 127.0.0.1, tokens true"},
		"no rule":                {protocol: SSL, setting: "ssl.principal.mapping.rules=RULE:x/y/", certificate: bob, want: "closed"},
		"SASL names the client":  {protocol: SASLSSL, setting: "listener.name.x.ssl.client.auth=required", certificate: bob, want: alice},
		"SASL, no certificate":   {protocol: SASLSSL, setting: "listener.name.x.ssl.client.auth=required", want: "closed"},
		"behind a proxy":         {protocol: SASLSSL, setting: "proxy.protocol.sources=127.0.0.0/8", proxy: "192.0.2.1", want: "User:alice from 192.0.2.1, tokens true"},
		"proxy without a header": {protocol: SASLSSL, setting: "proxy.protocol.sources=127.0.0.1", want: "closed"},
		"header from a stranger": {protocol: SASLSSL, setting: "proxy.protocol.sources=192.0.2.9", proxy: "192.0.2.1", want: "closed"},
		"blocked address":        {protocol: SASLSSL, setting: "max.connections.per.ip.overrides=127.0.0.1:0", want: "closed"},
		"blocked behind a proxy": {protocol: SASLSSL, setting: "proxy.protocol.sources=127.0.0.1", proxy: "192.0.2.66", want: "closed"},
	} {
		t.Run(name, func(t *testing.T) {
			socket := dial(t, mustServer(t, c.protocol, plainEnabled, plainUsers, "ssl.client.auth=required", "ssl.truststore.location="+ca.File,
				"ssl.keystore.location="+ca.Issue("server").File, "max.connections.per.ip.overrides=192.0.2.66:0", c.setting))
			if c.proxy != "" {
				fmt.Fprintf(socket, "PROXY TCP4 %s 127.0.0.1 1 2\r\n", c.proxy)
			}
			client := tls.Client(socket, &tls.Config{
				RootCAs: ca.Pool, ServerName: "localhost",
				GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &c.certificate, nil },
			})
			if got := verdict(client, plainLogin("secret")); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestJAASFileSectionOfTheListenerWins(t *testing.T) {
	path := filepath.Join(t.TempDir(), "jaas.conf")
	pki.Write(t, path, []byte(`KafkaServer { a.PlainLoginModule required user_alice="general"; };
		x.KafkaServer { a.ScramLoginModule required user_alice="scram"; a.PlainLoginModule required user_alice="own"; };`))
	s := mustServer(t, SASLPlaintext, plainEnabled, "java.security.auth.login.config="+path)
	for password, want := range map[string]string{"own": "User:alice", "general": "closed", "scram": "closed"} {
		if got := verdict(dial(t, s), plainLogin(password)); !strings.HasPrefix(got, want) {
			t.Errorf("password %s: got %q, want %q", password, got, want)
		}
	}
}

func TestJAASFileMeansNoMoreThanToJava(t *testing.T) {
	for text, want := range map[string]string{ //nolint:gosec // Made-up passwords.
		`KafkaServer { a.PlainLoginModule required user_a="${admin.password}"; };`:                                          "user_a has a ${...}",
		`KafkaServer { a.PlainLoginModule required user_a="x${env:PASSWORD}"; };`:                                           "user_a has a ${...}",
		`KafkaServer { a.PlainLoginModule required user_a="x"; }; KafkaServer { a.PlainLoginModule required user_b="x"; };`: "only once",
		`KafkaServer { a.PlainLoginModule required user_a="$x{}${"; }; Client { a.B required keyTab="${user.home}/k"; };`:   "<nil>",
	} {
		path := filepath.Join(t.TempDir(), "jaas.conf")
		pki.Write(t, path, []byte(text))
		if _, err := newServer(t, SASLPlaintext, plainEnabled, "java.security.auth.login.config="+path); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", text, err, want)
		}
	}
}

// Clients give up after a refusal, but try another gateway after a disconnect.
func TestNoRefusalWithoutOAuthKeys(t *testing.T) {
	provider := httptest.NewServer(http.NotFoundHandler())
	defer provider.Close()
	s := mustServer(t, SASLPlaintext, "sasl.enabled.mechanisms=OAUTHBEARER", "sasl.oauthbearer.jwks.endpoint.url="+provider.URL,
		"sasl.oauthbearer.expected.audience="+pki.Audience, "sasl.oauthbearer.expected.issuer="+pki.Issuer)
	c := dial(t, s)
	token := "n,,\x01auth=Bearer " + pki.New(t).Token("alice", nil) + "\x01\x01"
	frames := kmsg.NewRequestFormatter()
	c.Write(frames.AppendRequest(nil, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "OAUTHBEARER"}, 1))
	if _, err := ReadFrame(c, 0, 1<<10); err != nil {
		t.Fatal(err)
	}
	c.Write(frames.AppendRequest(nil, &kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte(token)}, 2))
	if frame, err := ReadFrame(c, 0, 1<<10); err == nil {
		t.Errorf("got the response %q, want a disconnect", frame)
	}
	if err := s.Ready(); !strings.Contains(fmt.Sprint(err), "404") {
		t.Errorf("got %v, want not to be ready, with the provider's response", err)
	}
}

func TestBadSettings(t *testing.T) {
	ca := pki.New(t)
	jwks := filepath.Join(t.TempDir(), "jwks.json")
	pki.Write(t, jwks, ca.JWKS())
	good := []string{
		"sasl.enabled.mechanisms=PLAIN,OAUTHBEARER", plainUsers, "ssl.keystore.location=" + ca.Issue("server").File,
		"sasl.oauthbearer.jwks.endpoint.url=file:" + jwks, "sasl.oauthbearer.expected.audience=a", "sasl.oauthbearer.expected.issuer=i",
	}
	mustServer(t, SASLSSL, good...)
	for _, setting := range []string{
		"sasl.enabled.mechanisms=GSSAPI", "listener.name.x.plain.sasl.jaas.config=", "listener.name.x.plain.sasl.jaas.config=a b",
		"listener.name.x.plain.sasl.server.callback.handler.class=my.Ldap", "principal.builder.class=my.Builder",
		"sasl.oauthbearer.jwks.endpoint.url=", "sasl.oauthbearer.expected.audience=", "sasl.oauthbearer.expected.issuer=",
		"ssl.keystore.location=", "listener.name.x.ssl.client.auth=required", "ssl.enabled.protocols=TLSv1.1", "ssl.cipher.suites=NULL",
		"ssl.principal.mapping.rules=x", "proxy.protocol.sources=x", "listener.security.protocol.map=X:TLS",
	} {
		key, _, _ := strings.Cut(strings.TrimPrefix(setting, "listener.name.x."), "=")
		if _, err := newServer(t, SASLSSL, append(good, setting)...); err == nil || !strings.Contains(err.Error(), key) {
			t.Errorf("%s: got %v, want an error that names %s", setting, err, key)
		}
	}
}

func TestLoginLimits(t *testing.T) {
	for name, c := range map[string]struct {
		protocol Protocol
		send     []byte
		after    time.Duration
	}{
		"silence":              {SASLPlaintext, nil, 30 * time.Second},
		"unfinished handshake": {SSL, []byte{22, 3, 1, 1, 0, 1}, 30 * time.Second},
		"largest frame":        {SASLPlaintext, []byte{0, 8, 0, 0}, 30 * time.Second},
		"frame too large":      {SASLPlaintext, []byte{0, 8, 0, 1}, 100 * time.Millisecond},
		"negative length":      {SASLPlaintext, []byte{255, 0, 0, 0}, 100 * time.Millisecond},
		"wrong password":       {SASLPlaintext, plainLogin("wrong"), 100 * time.Millisecond},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := mustServer(t, c.protocol, plainEnabled, plainUsers, "ssl.keystore.location="+pki.New(t).Issue("server").File)
			began := time.Now()
			if got := verdict(pipe(s), c.send); got != "closed" || time.Since(began) != c.after {
				t.Errorf("%s: got %q after %s, want closed after %s", name, got, time.Since(began), c.after)
			}
			synctest.Wait()
			if stats := s.Stats()["X"]; stats.Open.Load() != 0 || stats.FailedAuthentications.Load() != 1 {
				t.Errorf("%s: got %d open and %d failed, want 0 and 1", name, stats.Open.Load(), stats.FailedAuthentications.Load())
			}
		})
	}
}

func TestLargeLoginsAreLimitedAndDoNotBlockOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := mustServer(t, SASLPlaintext, plainEnabled, plainUsers)
		unfinished := append([]byte{0, 8, 0, 0}, make([]byte, 100<<10)...)
		consumed := make(chan bool, 2*maxLargeLogins)
		for range cap(consumed) {
			go func() {
				pipe(s).Write(unfinished)
				consumed <- true
			}()
		}
		synctest.Wait()
		if got := verdict(pipe(s), plainLogin("secret")); got == "closed" || len(consumed) != maxLargeLogins {
			t.Errorf("got %q beside %d large frames in memory, want a login beside %d", got, len(consumed), maxLargeLogins)
		}
		time.Sleep(time.Minute)
		if open := s.Stats()["X"].Open.Load(); open != 1 || len(s.largeLogins) != 0 {
			t.Errorf("after the timeout: got %d connections and %d large logins, want 1 and 0", open, len(s.largeLogins))
		}
	})
}

// fragments delivers bytes in pieces of any size.
type fragments struct {
	net.Conn
	r    io.Reader
	size func() int
}

func (f fragments) Read(p []byte) (int, error) { return f.r.Read(p[:min(len(p), f.size())]) }

func TestTLSSocketPassesOnOneRecordAtATime(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var records [][]byte
		for i, n := range rapid.SliceOfN(rapid.IntRange(0, maxRecordBytes), 1, 20).Draw(t, "sizes") {
			records = append(records, append([]byte{23, 3, 3, byte(n >> 8), byte(n)}, bytes.Repeat([]byte{byte(i)}, n)...))
		}
		size := func() int { return rapid.IntRange(1, batchBytes).Draw(t, "read") }
		s := newTLSSocket(fragments{r: bytes.NewReader(bytes.Join(records, nil)), size: size}, new(tlsBuffers), nil)
		for i, want := range records {
			got := make([]byte, 2*maxRecordBytes)
			if n, err := io.ReadAtLeast(s, got, len(want)); !bytes.Equal(got[:n], want) {
				t.Fatalf("record %d: got %d bytes and %v, want exactly its %d bytes", i, n, err, len(want))
			}
		}
		if s.large != nil {
			t.Fatal("the idle connection holds a pooled buffer, want none")
		}
	})
}
