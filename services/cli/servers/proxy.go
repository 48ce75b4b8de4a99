package servers

import (
	"errors"
	"net/http"
	"net/url"
	"os"
)

// bypassProxyForQuorum keeps HTTP_PROXY away from the traffic between controllers. The embedded etcd hard-codes
// http.ProxyFromEnvironment, which reads the environment once, so this makes that one reading see no proxy. Code in a controller
// that wants the operator's proxy uses package httpproxy.
func bypassProxyForQuorum() error {
	before := os.Getenv("NO_PROXY")
	if err := os.Setenv("NO_PROXY", "*"); err != nil {
		return err
	}
	_, err := http.ProxyFromEnvironment(&http.Request{URL: &url.URL{}})
	return errors.Join(err, os.Setenv("NO_PROXY", before))
}
