package testkit

import (
	"io"
	"log"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

// Mesh is an HTTP/2 proxy before each process of a playground, as a service mesh has. It carries nothing but HTTP/2.
type Mesh struct {
	mu sync.Mutex
	// streams has a switch for each call so far, by gRPC method, that makes the proxy drop its messages.
	streams map[string][]*atomic.Bool
}

// StartMesh restarts all processes of a playground so that they reach each other only through proxies.
func StartMesh(t testing.TB, p *Playground) *Mesh {
	t.Helper()
	m := &Mesh{streams: map[string][]*atomic.Bool{}}
	p.Reroute(func(target string) string { return m.listen(t, target) })
	return m
}

// Reroute restarts all processes so that they reach each other only through proxies. startProxy returns the address of a new one.
func (p *Playground) Reroute(startProxy func(target string) string) {
	p.t.Helper()
	processes := p.Processes()
	var controllers []string
	for _, process := range processes {
		if target := process.Addresses["grpc"]; target != "" {
			address := startProxy(target)
			p.SetProperty(process, "advertised.grpc.listeners", address)
			if process.Service == "controllerd" {
				controllers = append(controllers, address)
			}
		}
	}
	for _, process := range slices.Backward(processes) {
		p.Stop(process.Name)
		p.SetProperty(process, "controller.quorum.bootstrap.servers", strings.Join(controllers, ","))
	}
	for _, process := range processes {
		p.Start(process.Name)
	}
	for _, process := range processes {
		p.AwaitReady(process.Name)
	}
}

// Methods returns the gRPC methods that were called through a proxy.
func (m *Mesh) Methods() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Sorted(maps.Keys(m.streams))
}

// Silence makes the proxies drop the answers on a method's open streams. Their connections still answer pings, and new streams work.
func (m *Mesh) Silence(method string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, silent := range m.streams[method] {
		silent.Store(true)
	}
}

func (m *Mesh) listen(t testing.TB, target string) string {
	var http2 http.Protocols
	http2.SetUnencryptedHTTP2(true)
	upstream := &http.Transport{Protocols: &http2}
	quiet := log.New(io.Discard, "", 0)
	proxy := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme = "http"
			r.Out.URL.Host = target
		},
		Transport: upstream, FlushInterval: -1, ErrorLog: quiet,
		ModifyResponse: func(r *http.Response) error {
			body := droppingBody{r.Body, new(atomic.Bool)}
			m.mu.Lock()
			defer m.mu.Unlock()
			r.Body = body
			m.streams[r.Request.URL.Path] = append(m.streams[r.Request.URL.Path], body.silent)
			return nil
		},
	}
	server := httptest.NewUnstartedServer(proxy)
	server.Config.Protocols = &http2
	server.Config.ErrorLog = quiet
	server.Start()
	t.Cleanup(func() {
		_ = server.Config.Close() // Streams last as long as the processes, which end later.
		upstream.CloseIdleConnections()
	})
	return server.Listener.Addr().String()
}

// droppingBody discards what it reads once it is silent.
type droppingBody struct {
	io.ReadCloser
	silent *atomic.Bool
}

func (b droppingBody) Read(p []byte) (int, error) {
	for {
		if n, err := b.ReadCloser.Read(p); !b.silent.Load() {
			return n, err
		} else if err != nil {
			return 0, err
		}
	}
}
