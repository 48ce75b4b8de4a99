package adminclient

import (
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"testing"

	"chancery.example/chancery.git/services/access/adminport"
	"chancery.example/chancery.git/services/base/telemetry"
)

func TestAPortAtAnyAddressOfThisHostCanBeOperated(t *testing.T) {
	addresses, err := net.InterfaceAddrs()
	if err != nil {
		t.Fatal(err)
	}
	for _, address := range addresses {
		ip := netip.MustParsePrefix(address.String()).Addr()
		if !isOfThisHost(ip.AsSlice()) && ip.Is6() {
			continue // A link-local or tentative address cannot be bound.
		}
		t.Run(ip.String(), func(t *testing.T) {
			config := adminport.Config{Address: netip.AddrPortFrom(ip, 0).String(), Logger: slog.New(slog.DiscardHandler)}
			config.Metrics, _ = telemetry.NewMetrics()
			port := adminport.New(config)
			port.Handle("POST /join", adminport.Operate, func(http.ResponseWriter, *http.Request) {})
			if err := port.Start(t.Context()); err != nil {
				t.Fatal(err)
			}
			defer port.Stop(t.Context())
			if err := (Client{}).Ask(t.Context(), http.MethodPost, port.Address(), "/join", nil, io.Discard); err != nil {
				t.Error(err)
			}
		})
	}
}
