// Package adminclient calls the JSON routes of admin ports for the command line. It must never interpret a response.
package adminclient

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/base/readiness"
)

// Client calls the admin ports of one kind of process.
type Client struct {
	// Of describes that kind in errors, as in "a gateway".
	Of string
	// Keystore and Truststore are PEM files. With them the client uses TLS.
	Keystore, Truststore string
	// Dial replaces the direct connection of a client with TLS.
	Dial Dialer
}

// Dialer connects to an address.
type Dialer func(ctx context.Context, network, address string) (net.Conn, error)

func (c Client) identity() (*mtls.Identity, error) {
	return mtls.Load(mtls.Config{Keystore: c.Keystore, Truststore: c.Truststore, Logger: slog.New(slog.DiscardHandler)})
}

// Check fails unless the files have a certificate that admin ports take.
func (c Client) Check() error {
	id, err := c.identity()
	if err == nil && id.Role() != mtls.Admin && id.Role() != mtls.Monitor {
		return fmt.Errorf("%s has the role %s: expected a certificate with the role admin, such as admin.pem", c.Keystore, id.Role())
	}
	return err
}

// ProbeTimeout is how long Probe waits, since a machine that is down may never answer.
const ProbeTimeout = 5 * time.Second

// Probe gets a path such as /readyz from all addresses at once, and returns the outcome of each.
func (c Client) Probe(ctx context.Context, addresses []string, path string) []error {
	ctx, cancel := context.WithTimeout(ctx, ProbeTimeout)
	defer cancel()
	errs := make([]error, len(addresses))
	var asking sync.WaitGroup
	for i, address := range addresses {
		asking.Go(func() { errs[i] = c.Ask(ctx, http.MethodGet, address, path, nil, io.Discard) })
	}
	asking.Wait()
	return errs
}

// Ask calls a route and decodes its response, or copies it if into is an io.Writer.
func (c Client) Ask(ctx context.Context, method, address, path string, q url.Values, into any) error {
	return c.Send(ctx, method, address, path, q, nil, into)
}

// Send is Ask with a body, which unlike a parameter stays out of logs.
func (c Client) Send(ctx context.Context, method, address, path string, q url.Values, body io.Reader, into any) error {
	scheme := "http://"
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, DialContext: dial}
	if c.Keystore != "" {
		id, err := c.identity()
		if err != nil {
			return err
		}
		// A process that runs everything may hold any service's certificate.
		scheme = "https://"
		transport = &http.Transport{TLSClientConfig: id.ClientConfig(mtls.Services()...), DialContext: c.Dial}
		if c.Dial == nil {
			transport.DialContext = (&net.Dialer{Timeout: dialTimeout}).DialContext
		}
	}
	client := &http.Client{Transport: transport}
	defer client.CloseIdleConnections()
	req, err := http.NewRequestWithContext(ctx, method, scheme+address+path+"?"+q.Encode(), body)
	if err != nil {
		return err
	}
	if ip := net.ParseIP(req.URL.Hostname()); ip != nil && isOfThisHost(ip) {
		req.Host = "localhost" // With the address as its host, a request from loopback looks like one that a sidecar passes on.
		transport.Proxy = nil
	}
	resp, err := client.Do(req)
	if err != nil {
		return fmt.Errorf("%w: is this the admin port (admin.listeners) of %s?", err, c.Of)
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusNotFound {
		return fmt.Errorf("%s is not the admin port of %s", address, c.Of)
	}
	if resp.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(io.LimitReader(resp.Body, 4096)) // A partial reason is still worth showing.
		refusal := fmt.Errorf("%s: %s: %s", address, resp.Status, strings.TrimSpace(string(text)))
		for _, code := range readiness.Read(resp.Header, string(text)) {
			refusal = code.Mark(refusal)
		}
		return refusal
	}
	if w, ok := into.(io.Writer); ok {
		_, err := io.Copy(w, resp.Body)
		return err
	}
	return json.NewDecoder(resp.Body).Decode(into)
}
