package planner

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/extensions/balance"
)

func FuzzChange(f *testing.F) {
	for _, text := range []string{`{"drain":[1,1,3]}`, `{"undrain":[7],"by":"x"}`, `{"replicas":{"t":32767}}`, `{"balance":true,"topics":["t"]}`, `{"later":1}`, "["} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		req := (&balance.Change{}).Request()
		req.Resources[0].Configs[0].Value = kmsg.StringPtr(text)
		change, err := balance.ParseChange(req)
		if err != nil {
			return
		}
		c := clusterOf("a", "b", "a")
		c.stripe("t", 4, 2, 0)
		if d, _, err := Try(c, settings(balance.Full), Options{}, balance.Preview{Change: change}); err == nil {
			c.carryOut(t, d.Moves)
		}
	})
}
