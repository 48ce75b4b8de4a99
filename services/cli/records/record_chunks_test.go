package records

import (
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestRecordsKeepTheirOrderUpToAFailure(t *testing.T) {
	const lines = 10 * chunkPieces
	var good strings.Builder
	for i := range lines {
		fmt.Fprintf(&good, "{\"value\":\"%d\"}\n", i)
	}
	for want, rest := range map[string]io.Reader{
		"<nil>":     strings.NewReader(""),
		"tombstone": strings.NewReader("{}\n" + good.String()),
		"broken":    io.MultiReader(strings.NewReader(`{"value":"cut"}`), iotest.ErrReader(errors.New("broken"))),
	} {
		taken := 0
		p := recordReader{input: "json"}
		err := p.records(io.MultiReader(strings.NewReader(good.String()), rest), func(_ []byte, r *kgo.Record, err error) error {
			if err == nil && string(r.Value) != strconv.Itoa(taken) {
				return fmt.Errorf("record %d has the value %s", taken, r.Value)
			}
			if err == nil {
				taken++
			}
			return err
		})
		if taken != lines || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %d records and %v, want %d and %s", taken, err, lines, want)
		}
	}
}

func TestATypedLineDoesNotWaitForTheNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in, keyboard := io.Pipe()
		defer keyboard.Close()
		taken := make(chan string)
		p := recordReader{input: inputAuto}
		go func() {
			_ = p.records(in, func(piece []byte, _ *kgo.Record, err error) error {
				taken <- string(piece)
				return err
			})
		}()
		for _, c := range []struct{ typed, want string }{{"\n", ""}, {"one\ntw", "one"}, {"o\n", "two"}} {
			_, _ = io.WriteString(keyboard, c.typed)
			if got := <-taken; got != c.want {
				t.Errorf("after %q: got %q, want %q", c.typed, got, c.want)
			}
		}
	})
}
