package testkit

import (
	"net/http"
	"testing"
)

// CreateTenant creates a tenant through an admin port, and returns what the command has printed.
func CreateTenant(t testing.TB, adminAddress string, args ...string) []byte {
	t.Helper()
	return Run(t, append([]string{"tenants", "create", "--admin", adminAddress}, args...)...)
}

// Metrics returns the page of metrics at an admin port.
func Metrics(t testing.TB, adminAddress string) string {
	t.Helper()
	page, err := get("http://"+adminAddress+"/metrics", 2*commandTime)
	Must(t, err)
	return string(page)
}

// RegistryURL returns where the gateway with an admin port serves the schema registry.
func RegistryURL(t testing.TB, adminAddress string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+adminAddress+"/schema-registry", http.NoBody)
	Must(t, err)
	resp, err := http.DefaultTransport.RoundTrip(req)
	Must(t, err)
	defer resp.Body.Close()
	location, err := resp.Location()
	Must(t, err)
	return location.String()
}
