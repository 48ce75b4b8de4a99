package kafkaadmin

import (
	"fmt"
	"net"
	"os"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

func TestUnanswered(t *testing.T) {
	for _, c := range []struct {
		err  error
		want bool
	}{
		{&net.OpError{Op: "read", Net: "pipe", Err: os.ErrDeadlineExceeded}, true},
		{about("topic", "t", &Error{Code: kerr.RequestTimedOut}), true},
		{&net.OpError{Op: "dial", Err: os.ErrDeadlineExceeded}, false},
		{&Error{Code: kerr.PolicyViolation}, false},
		{nil, false},
	} {
		if got := Unanswered(c.err); got != c.want {
			t.Errorf("%v: got %t, want %t", c.err, got, c.want)
		}
	}
}

func TestParseSelections(t *testing.T) {
	for text, want := range map[string]string{
		"orders, payments": "[{orders []} {payments []}]", "a:0, 1,b:2 3": "[{a [0 1]} {b [2]} {3 []}]", "a:0,1x": "[{a [0]} {1x []}]", "a:": "[]", "": "[]",
	} {
		got, _ := ParseSelections(text)
		type plain struct {
			Topic      string
			Partitions []int32
		}
		var shown []plain
		for _, s := range got {
			shown = append(shown, plain(s))
		}
		if fmt.Sprint(shown) != want {
			t.Errorf("%q: got %v, want %s", text, shown, want)
		}
	}
}
