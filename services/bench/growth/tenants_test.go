package growth

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/testkit"
)

// BenchmarkTenants gives each tenant limits and 100 partitions with a record in each. It reports what the idle cluster costs, and
// the latency that one tenant sees. The first should grow no faster than the tenants, and the second not at all.
func BenchmarkTenants(b *testing.B) {
	const topics, partitions, idle = 10, 10, 10 * time.Second
	for _, tenants := range []int{10, 100, 1000} {
		b.Run(fmt.Sprint(tenants), func(b *testing.B) {
			c, own := startForTenants(b)
			began := time.Now()
			var all []partition
			for i := range tenants {
				all = append(all, c.createUnder(c.createTenant(i), topics, partitions, 1)...)
			}
			c.fill(all, 1, 100)
			b.ReportMetric(1000*time.Since(began).Seconds()/float64(tenants), "setup-ms/tenant")

			time.Sleep(idle / 2)
			cpu := c.cpuSeconds()
			time.Sleep(idle)
			b.ReportMetric(100*(c.cpuSeconds()-cpu)/idle.Seconds(), "idle-cpu-%")
			b.ReportMetric(c.residentMiB(), "MiB")

			client := connect(b, own).dial()
			reportLatency(b, "produce", func() error { return client.produce(make([]byte, 100), partition{topic: "t0"}) })
			reportLatency(b, "metadata", func() error {
				resp, err := client.ask(&kmsg.MetadataRequest{Version: 12})
				if err == nil && len(resp.(*kmsg.MetadataResponse).Topics) != topics {
					return fmt.Errorf("got %d topics, want the tenant's %d", len(resp.(*kmsg.MetadataResponse).Topics), topics)
				}
				return err
			})
		})
	}
}

// startForTenants also returns the address of the first tenant's listener.
func startForTenants(t testing.TB) (*single, string) {
	s := &single{measured: connect(t, testkit.FreeAddress(t)), dir: t.TempDir(), adminAddress: testkit.FreeAddress(t)}
	own := testkit.FreeAddress(t)
	s.flags = []string{
		"--set", "listeners=PLAINTEXT://" + s.address + ",OWN://" + own, "--set", "tenant.listener.names=OWN",
		"--set", "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,OWN:PLAINTEXT",
	}
	s.start()
	t.Cleanup(func() { s.stop(syscall.SIGKILL) })
	return s, own
}

// createTenant returns the prefix of a new tenant.
func (s *single) createTenant(number int) string {
	name := fmt.Sprint("tenant-", number)
	settings := "max.local.bytes=10737418240&max.connections=1000&produce.byte.rate=104857600"
	if number == 0 {
		settings += "&listeners=OWN"
	}
	resp, err := http.Post("http://"+s.adminAddress+"/tenants/"+name+"/create?"+settings, "", nil)
	ok(s.t, err)
	defer resp.Body.Close()
	type tenant struct {
		Name    string
		Configs map[string]string
	}
	var all []tenant
	ok(s.t, json.NewDecoder(resp.Body).Decode(&all))
	return all[slices.IndexFunc(all, func(t tenant) bool { return t.Name == name })].Configs["prefix"]
}

// reportLatency spreads its requests over several seconds, so that they meet the cluster's periodic work.
func reportLatency(b *testing.B, name string, request func() error) {
	latencies := make([]time.Duration, 1000)
	pace := time.Tick(5 * time.Millisecond)
	for i := range latencies {
		<-pace
		began := time.Now()
		ok(b, request())
		latencies[i] = time.Since(began)
	}
	slices.Sort(latencies)
	b.ReportMetric(1000*latencies[len(latencies)/2].Seconds(), name+"-p50-ms")
	b.ReportMetric(1000*latencies[len(latencies)*99/100].Seconds(), name+"-p99-ms")
}
