package metadata

import (
	"reflect"
	"slices"
	"testing"
)

func TestAListenerSurvivesItsRegistration(t *testing.T) {
	listeners := map[string]Listener{
		"PLAIN":  {Host: "a", Port: 9092},
		"PORTS":  {Host: "b", Port: 9093, NodePorts: map[int32]int32{0: 9192, 1001: 9193}, Ports: PortRange{First: 9200, Length: 1}},
		"PORTS2": {Host: "c", Port: 9094, HostPrefix: "b{id}-"},
	}
	names := []string{"PLAIN", "PORTS", "PORTS2"}
	gateway := new(Service)
	for _, name := range names {
		gateway.Endpoints = append(gateway.Endpoints, listeners[name].Endpoints(name)...)
	}
	gateway.Endpoints = append(gateway.Endpoints, Endpoint{Name: "PLAIN/unknown", Port: 1})
	for name, want := range listeners {
		if got, ok := gateway.Listener(name); !ok || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, want %+v", name, got, want)
		}
	}
	if got := gateway.ListenerNames(); !slices.Equal(got, names) {
		t.Errorf("got the listeners %v, want %v", got, names)
	}
	// Earlier releases read node.ports by this name.
	if e, _ := gateway.Endpoint("PORTS/1001"); e.Host != "b" || e.Port != 9193 {
		t.Errorf("got %+v for node 1001, want b:9193", e)
	}
}

func TestHostPrefixes(t *testing.T) {
	for text, valid := range map[string]bool{
		"b{id}-": true, "Broker-{id}.": true, "{id}.": true, "b{id}-x-": true,
		"": false, "b-": false, "b{id}": false, "b{id}1-": false, "{id}-{id}-": false, "-{id}.": false, "b{id}-.": false, "b_{id}.": false,
	} {
		if _, err := ParseHostPrefix(text); (err == nil) != valid {
			t.Errorf("%q: got %v, want valid=%t", text, err, valid)
		}
	}
	for name, want := range map[string]int32{
		"b0-kafka": 0, "B1001-Kafka": 1001,
		"kafka": -1, "b-kafka": -1, "b01-kafka": -1, "b+1-kafka": -1, "1-kafka": -1, "b1-": -1, "b2147483648-kafka": -1,
	} {
		if node, host, ok := HostPrefix("b{id}-").Cut(name); ok != (want >= 0) || ok && (node != want || host != "kafka") {
			t.Errorf("%s: got node %d at %q (%t), want %d", name, node, host, ok, want)
		}
	}
}

func FuzzHostPrefix(f *testing.F) {
	f.Add("b{id}-", int32(7), "b8-kafka.example.com")
	f.Fuzz(func(t *testing.T, text string, node int32, name string) {
		prefix, err := ParseHostPrefix(text)
		prefix.Cut(name)
		if got, host, ok := prefix.Cut(prefix.Add(node, "kafka")); err == nil && node >= 0 && (!ok || got != node || host != "kafka") {
			t.Errorf("%q: got node %d at %q, want %d at kafka", text, got, host, node)
		}
	})
}
