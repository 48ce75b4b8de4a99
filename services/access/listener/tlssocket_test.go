package listener

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"io"
	"net"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/testkit/pki"
)

// echo answers with a frame for each read, as a service makes it.
type echo struct{ whoAmI }

func (c echo) Serve() {
	for b := make([]byte, 100); c.WriteFrame(b[:0]) == nil; {
		n, err := c.Stream.Read(b[:1])
		if err != nil || c.WriteFrame(b[:n+c.ReadArrived(b[n:])]) != nil {
			return
		}
	}
}

// holding keeps what is written while held is set.
type holding struct {
	net.Conn
	held *bytes.Buffer
}

func (h *holding) Write(p []byte) (int, error) {
	if h.held != nil {
		return h.held.Write(p)
	}
	return h.Conn.Write(p)
}

func TestRecordsThatArriveTogetherAreReadTogether(t *testing.T) {
	ca := pki.New(t)
	s := mustServer(t, SSL, "ssl.keystore.location="+ca.Issue("server").File)
	if _, err := s.Listen(); err != nil {
		t.Fatal(err)
	}
	s.Serve(func(c *Conn) Handler { return echo{whoAmI{c}} })
	socket := &holding{Conn: dial(t, s)}
	client := tls.Client(socket, &tls.Config{RootCAs: ca.Pool, ServerName: "localhost"})
	expect := func(frames ...string) {
		t.Helper()
		for _, want := range frames {
			if got, err := ReadFrame(client, 0, 100); string(got) != want || err != nil {
				t.Fatalf("got %q, %v; want %q", got, err, want)
			}
		}
	}
	expect("")
	// The last record is cut at each of its bytes, and must neither hold up the others nor be lost.
	const lastRecordBytes = recordHeaderBytes + len("three") + 1 + 16
	for late := 1; late <= lastRecordBytes; late++ {
		socket.held = new(bytes.Buffer)
		for _, request := range []string{"one", "two", "three"} {
			client.Write([]byte(request))
		}
		socket.Conn.Write(socket.held.Next(socket.held.Len() - late))
		expect("onetwo", "")
		socket.Conn.Write(socket.held.Bytes())
		expect("three", "")
	}
}

// transcript reads as a service does, and reports all that it got before the first error.
type transcript struct {
	whoAmI
	got chan string
}

func (c transcript) Serve() {
	var all []byte
	defer func() { c.got <- string(all) }()
	if c.WriteFrame(nil) != nil {
		return
	}
	for b := make([]byte, 100); ; {
		n, err := c.Stream.Read(b[:1])
		if err != nil {
			return
		}
		all = append(all, b[:n+c.ReadArrived(b[n:])]...)
	}
}

// sealer returns a function that encrypts a client's next TLS 1.3 record, of any content type.
func sealer(t *testing.T, keyLog string) func(contentType byte, content string) []byte {
	_, line, _ := strings.Cut(keyLog, "CLIENT_TRAFFIC_SECRET_0")
	secret, _ := hex.DecodeString(strings.Fields(line)[1])
	expand := func(label string, n byte) []byte {
		b, _ := hkdf.Expand(sha256.New, secret, string([]byte{0, n, byte(len(label))})+label+"\x00", int(n))
		return b
	}
	block, err := aes.NewCipher(expand("tls13 key", 16))
	if err != nil {
		t.Fatal(err)
	}
	gcm, _ := cipher.NewGCM(block)
	var sequence byte
	return func(contentType byte, content string) []byte {
		nonce := expand("tls13 iv", 12)
		header := []byte{23, 3, 3, 0, byte(len(content) + 1 + gcm.Overhead())}
		nonce[11] ^= sequence
		sequence++
		return gcm.Seal(bytes.Clone(header), nonce, append([]byte(content), contentType), header)
	}
}

func TestNothingIsReadAfterAFatalAlert(t *testing.T) {
	const handshake, data, finished = 22, 23, "\x14\x00\x00\x01x"
	ca := pki.New(t)
	s := mustServer(t, SSL, "ssl.keystore.location="+ca.Issue("server").File)
	if _, err := s.Listen(); err != nil {
		t.Fatal(err)
	}
	got := make(chan string, 1)
	s.Serve(func(c *Conn) Handler { return transcript{whoAmI{c}, got} })
	var keyLog strings.Builder
	socket := dial(t, s)
	client := tls.Client(socket, &tls.Config{RootCAs: ca.Pool, ServerName: "localhost", KeyLogWriter: &keyLog})
	if _, err := io.ReadFull(client, make([]byte, 4)); err != nil {
		t.Fatal(err)
	}
	if suite := client.ConnectionState().CipherSuite; suite != tls.TLS_AES_128_GCM_SHA256 {
		t.Skipf("this machine prefers %s", tls.CipherSuiteName(suite))
	}
	seal := sealer(t, keyLog.String())
	socket.Write(bytes.Join([][]byte{seal(data, "one"), seal(handshake, finished), seal(data, "two")}, nil))
	socket.(*net.TCPConn).CloseWrite()
	if all := <-got; all != "one" {
		t.Errorf("the service read %q, want only the \"one\" before the unexpected handshake message", all)
	}
}
