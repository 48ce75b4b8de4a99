package testkit

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/testkit/wait"
)

// LimitedTenant is the tenant acme, which has a listener of its own on two gateways.
type LimitedTenant struct {
	*Playground
	// OwnBootstrap has the addresses of the tenant's listener, and Admins those of the gateways' admin ports.
	OwnBootstrap, Admins []string
}

// StartLimitedTenant starts a playground whose gateways also have the listener ACME. tenantListeners becomes tenant.listener.names.
func StartLimitedTenant(t testing.TB, tenantListeners string, o PlaygroundOptions) *LimitedTenant {
	if os.Getenv(SecureEnv) != "" {
		t.Skip("it needs plaintext listeners")
	}
	c := &LimitedTenant{Playground: StartPlayground(t, o)}
	for i, shared := range c.Bootstrap {
		gateway := c.Process(fmt.Sprint("gateway-", i+1))
		own := FreeAddress(t)
		c.Stop(gateway.Name)
		c.SetProperty(gateway, "listeners", "PLAINTEXT://"+shared+",ACME://"+own)
		c.SetProperty(gateway, "listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,ACME:PLAINTEXT")
		c.SetProperty(gateway, "tenant.listener.names", tenantListeners)
		c.Restart(gateway.Name)
		c.OwnBootstrap = append(c.OwnBootstrap, own)
		c.Admins = append(c.Admins, gateway.Addresses["admin"])
	}
	c.Run(t, "tenants create acme listeners=ACME")
	return c
}

// Run runs a command against the first gateway's admin port.
func (c *LimitedTenant) Run(t testing.TB, command string) []byte {
	return c.runAt(t, c.Admins[0], command)
}

func (c *LimitedTenant) runAt(t testing.TB, address, command string) []byte {
	t.Helper()
	return Run(t, append(strings.Fields(command), "--admin", address)...)
}

// Limit sets a limit until the test ends. Going through each gateway makes sure that each knows it.
func (c *LimitedTenant) Limit(t testing.TB, key string, value any) {
	for _, address := range c.Admins {
		c.runAt(t, address, fmt.Sprintf("tenants alter acme %s=%v", key, value))
		t.Cleanup(func() { c.runAt(t, address, "tenants alter acme "+key+"=") })
	}
}

// AwaitUsage waits until every gateway shows the tenant's usage of a limit within a range.
func (c *LimitedTenant) AwaitUsage(ctx context.Context, t testing.TB, key string, least, most int64) {
	t.Helper()
	for _, address := range c.Admins {
		wait.Within(ctx, t, fmt.Sprintf("a usage of %s from %d to %d", key, least, most), func() (bool, error) {
			type usage struct {
				Key  string
				Used int64
			}
			var all []usage
			if err := json.Unmarshal(c.runAt(t, address, "tenants usage acme --json"), &all); err != nil {
				return false, err
			}
			if !slices.ContainsFunc(all, func(u usage) bool { return u.Key == key && u.Used >= least && u.Used <= most }) {
				return false, fmt.Errorf("got %+v", all)
			}
			return true, nil
		})
	}
}

// AwaitThrottling repeats some work until a gateway has made it wait for a limit.
func (c *LimitedTenant) AwaitThrottling(ctx context.Context, t *testing.T, key string, value int, work func()) {
	t.Helper()
	c.Limit(t, key, value)
	wait.Within(ctx, t, "throttling by "+key, func() (bool, error) {
		work()
		type status struct {
			Quota            string
			ThrottledSeconds float64
		}
		var all []status
		err := json.Unmarshal(c.runAt(t, strings.Join(c.Admins, ","), "quotas status --json"), &all)
		return slices.ContainsFunc(all, func(s status) bool { return s.Quota == key && s.ThrottledSeconds > 0 }), err
	})
}

// Billed sums a column of the bill over all days.
func (c *LimitedTenant) Billed(t testing.TB, column string) (sum float64) {
	var lines []map[string]any
	if err := json.Unmarshal(c.Run(t, "tenants bill acme --json"), &lines); err != nil {
		t.Fatal(err)
	}
	for _, line := range lines {
		sum += line[column].(float64)
	}
	return sum
}
