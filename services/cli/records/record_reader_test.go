package records

import (
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

func TestInterruptedLineIsNotProduced(t *testing.T) {
	var got []string
	err := new(recordReader).pieces(io.MultiReader(strings.NewReader("whole\nhal"), iotest.ErrReader(io.ErrClosedPipe)), func(line []byte) error {
		got = append(got, string(line))
		return nil
	})
	if !errors.Is(err, io.ErrClosedPipe) || len(got) != 1 {
		t.Errorf("got %q, %v; want the whole line and the error", got, err)
	}
}

func TestALineOfAnotherTenantIsRefused(t *testing.T) {
	const acme, globex = "_t4k3x9q-orders", "_t7m2p5w-orders"
	for _, c := range []struct {
		from, to           string
		anyTenant, refused bool
	}{
		{from: acme, to: acme + "-v2"}, {from: "orders", to: acme}, {from: globex, to: acme, anyTenant: true},
		{from: globex, to: acme, refused: true}, {from: globex, to: "orders", refused: true},
	} {
		p := recordReader{input: "json", topic: c.to, anyTenant: c.anyTenant, replayFlags: replayFlags{repartition: true}}
		if _, err := p.record([]byte(`{"topic":"` + c.from + `","value":"v"}`)); (err != nil) != c.refused {
			t.Errorf("%+v: got the error %v", c, err)
		}
	}
}
