package clustersettings

import (
	"slices"
	"testing"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/configdef"
)

func (w *world) closes(name string, want ...string) {
	w.t.Helper()
	if got := ClosedListeners(w.image, w.nodes[name]); !slices.Equal(got, want) {
		w.t.Errorf("%s closes the listeners %v, want %v", name, got, want)
	}
}

func TestAFileWithoutTheAuthorizerOpensNoListener(t *testing.T) {
	const plain = "listeners=PLAINTEXT://:9092"
	for name, c := range map[string]struct {
		secured  []string
		added    string
		isClosed bool
	}{
		"the same listener": {[]string{plain}, plain, false},
		"another name":      {[]string{"listeners=OLD://0.0.0.0:9092", "listener.security.protocol.map=OLD:PLAINTEXT"}, plain, false},
		"one interface":     {[]string{plain}, "listeners=PLAINTEXT://10.0.0.7:9092", false},
		"TLS without login": {[]string{"listeners=SSL://:9092", "ssl.client.auth=requested"}, plain, false},
		"another port":      {[]string{"listeners=PLAINTEXT://:9093"}, plain, true},
		"all interfaces":    {[]string{"listeners=PLAINTEXT://127.0.0.1:9092"}, plain, true},
		"SASL":              {[]string{"listeners=PLAINTEXT://:9092", "listener.security.protocol.map=PLAINTEXT:SASL_SSL"}, plain, true},
		"certificates":      {[]string{"listeners=SSL://:9092", "listener.name.ssl.ssl.client.auth=required"}, plain, true},
		"a tenant's":        {[]string{plain, "tenant.listener.names=plaintext"}, plain, true},
	} {
		t.Run(name, func(t *testing.T) {
			var want []string
			if c.isClosed {
				want = []string{"PLAINTEXT"}
			}
			secured := append(c.secured, withACLs, "super.users=User:ANONYMOUS")
			w := founded(t)
			w.start("gateway1", secured...)
			w.start("gateway2", c.added)
			w.closes("gateway2", want...)
			w.stop("gateway1")
			w.wait()
			w.closes("gateway2", want...)
			isReported := slices.ContainsFunc(Read(w.image).Disagreements(), func(d report.Disagreement) bool { return d.Kind == report.Closed })
			if isReported != c.isClosed {
				t.Errorf("a closed listener is reported: got %t, want %t", isReported, c.isClosed)
			}

			w = founded(t)
			w.startAlone(secured...)
			w.startAlone(c.added)
			w.closes(wholeName, want...)
		})
	}
}

func TestAnUndoneAuthorizerKeepsItsListeners(t *testing.T) {
	const first, second = "listeners=PLAINTEXT://10.0.0.1:9092", "listeners=PLAINTEXT://10.0.0.2:9092"
	w := founded(t)
	w.start("gateway1", withACLs, first)
	w.start("gateway2", withACLs, second)
	w.start("gateway1", first)
	w.wait()
	w.start("gateway2", second)
	w.wait()
	w.closes("gateway1")
	w.closes("gateway2")

	w.start("gateway2", withACLs, "listeners=SASL_SSL://10.0.0.2:9092")
	w.wait()
	w.start("gateway2", second)
	w.closes("gateway2", "PLAINTEXT")
}

func TestAGatewayOfAnOlderReleaseClosesNoListener(t *testing.T) {
	w := founded(t)
	m, incarnation := w.register("gateway1")
	declaration, err := Read(w.image).Declare(m, incarnation, File{Lines: map[string]configdef.Line{authorizerClass: withACLs}})
	if err != nil {
		t.Fatal(err)
	}
	w.apply(declaration)
	w.start("gateway2", withACLs, "listeners=SASL_SSL://:9092")
	w.start("gateway3")
	w.closes("gateway3")
}

func TestWhichGatewaysShowThatADefaultListenerEndsLogins(t *testing.T) {
	const plain, sasl = "listeners=PLAINTEXT://:9092", "listeners=SASL_SSL://:9093"
	for name, c := range map[string]struct {
		gateways [][]string
		own      map[string]string
		want     bool
	}{
		"no gateway":             {nil, nil, false},
		"logins and tenants":     {[][]string{{sasl}, {plain, "tenant.listener.names=PLAINTEXT"}}, nil, true},
		"one is open":            {[][]string{{sasl}, {plain}}, nil, false},
		"an authorizer":          {[][]string{{sasl, withACLs}}, nil, false},
		"its own authorizer":     {[][]string{{sasl}}, map[string]string{authorizerClass: "StandardAuthorizer"}, false},
		"its own is for tenants": {[][]string{{sasl}}, map[string]string{"tenant.listener.names": "PLAINTEXT"}, false},
	} {
		w := founded(t)
		for i, lines := range c.gateways {
			w.start([]string{"gateway1", "gateway2"}[i], lines...)
		}
		if got := Read(w.image).EndsLogins(configdef.NewNode(c.own)); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
