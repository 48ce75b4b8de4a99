package testkit

import (
	"context"
	"net/http"
	"os/exec"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Must ends the test if there is an error.
func Must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// NewClient returns a client that is closed when the test ends.
func NewClient(t testing.TB, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(options...)
	Must(t, err)
	t.Cleanup(client.Close)
	return client
}

// Run runs chancery, which must succeed, and returns what it has printed on both streams.
func Run(t testing.TB, args ...string) []byte {
	t.Helper()
	out, err := exec.Command(Binary(t), args...).CombinedOutput() // No context: cleanups run commands, too.
	if err != nil {
		t.Fatalf("chancery %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}

// CreateTenant creates a tenant through an admin port, and returns what the command has printed.
func CreateTenant(t testing.TB, adminAddress string, args ...string) []byte {
	t.Helper()
	return Run(t, append([]string{"tenants", "create", "--admin", adminAddress}, args...)...)
}

// CreateTopic takes configs as key=value.
func CreateTopic(ctx context.Context, t testing.TB, admin *kadm.Client, name string, partitions int32, replicas int16, configs ...string) {
	t.Helper()
	values := map[string]*string{}
	for _, config := range configs {
		key, value, _ := strings.Cut(config, "=")
		values[key] = &value
	}
	_, err := admin.CreateTopic(ctx, partitions, replicas, values, name)
	Must(t, err)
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
