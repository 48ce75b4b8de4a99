package s3wire

import (
	"crypto/tls"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"chancery.example/chancery.git/services/testkit/pki"
)

func statusOf(t *testing.T, client *http.Client, url string) int {
	t.Helper()
	resp, err := client.Get(url)
	if err != nil {
		return 0
	}
	defer resp.Body.Close()
	return resp.StatusCode
}

func clientOf(t *testing.T, s Settings) *http.Client {
	t.Helper()
	client, err := s.Client()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.CloseIdleConnections)
	return client
}

func TestFailuresBringANewConnectionButNoStorm(t *testing.T) {
	var connections atomic.Int32
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusServiceUnavailable)
	}))
	server.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			connections.Add(1)
		}
	}
	server.Start()
	defer server.Close()
	client := clientOf(t, Settings{MaxConnections: 4})
	for range 200 {
		statusOf(t, client, server.URL)
	}
	if got := connections.Load(); got < 2 || got > 8 {
		t.Errorf("got %d connections for 200 failures, want a few", got)
	}
}

func TestARenewedCAIsTrusted(t *testing.T) {
	file := filepath.Join(t.TempDir(), "ca.pem")
	trust := func(ca *pki.Authority) {
		pem, err := os.ReadFile(ca.File)
		if err != nil {
			t.Fatal(err)
		}
		pki.Write(t, file, pem)
	}
	trust(pki.New(t))
	client := clientOf(t, Settings{CAFile: file})

	renewed := pki.New(t)
	trust(renewed)
	identity := renewed.Issue("store").File
	certificate, err := tls.LoadX509KeyPair(identity, identity)
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.TLS = &tls.Config{Certificates: []tls.Certificate{certificate}}
	server.StartTLS()
	defer server.Close()
	for range 3 {
		statusOf(t, client, server.URL)
	}
	if got := statusOf(t, client, server.URL); got != http.StatusOK {
		t.Errorf("got the status %d for the last attempt of a request, want 200", got)
	}
}

func TestACAFileMayBeginWithAByteOrderMark(t *testing.T) {
	pem, err := os.ReadFile(pki.New(t).File)
	if err != nil {
		t.Fatal(err)
	}
	settings := Settings{CAFile: filepath.Join(t.TempDir(), "ca.pem")}
	pki.Write(t, settings.CAFile, append([]byte("\ufeff"), pem...))
	if _, err := settings.Client(); err != nil {
		t.Errorf("got %v, want the certificate to be read", err)
	}
}
