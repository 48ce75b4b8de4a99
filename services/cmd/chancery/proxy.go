package main

import (
	"errors"
	"net/http"
	"net/url"
	"os"

	"golang.org/x/net/http/httpproxy"
)

// bypassProxyForQuorum keeps HTTP_PROXY away from the traffic between controllers. The embedded etcd hard-codes
// http.ProxyFromEnvironment, so the only way is to change the environment before its first use. Clients based on
// http.DefaultTransport keep the operator's proxy.
func bypassProxyForQuorum() error {
	proxy := httpproxy.FromEnvironment().ProxyFunc()
	if t, ok := http.DefaultTransport.(*http.Transport); ok {
		t.Proxy = func(r *http.Request) (*url.URL, error) { return proxy(r.URL) }
	}
	return errors.Join(os.Setenv("NO_PROXY", "*"), os.Setenv("no_proxy", "*"))
}
