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
