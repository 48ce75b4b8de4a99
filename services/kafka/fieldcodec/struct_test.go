package fieldcodec

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestFieldWithoutEncodingPanics(t *testing.T) {
	type state int8
	for want, record := range map[string]any{
		"the type fieldcodec.state":      &struct{ State state }{},
		"the type uint64":                &struct{ Sizes []uint64 }{[]uint64{1}},
		"the unexported field kmsg.Tags": &struct{ Topic kmsg.TopicInfo }{},
	} {
		t.Run(want, func(t *testing.T) {
			defer func() {
				got := fmt.Sprint(recover())
				if !strings.Contains(got, want) {
					t.Errorf("got the panic %s, want one that names %s", got, want)
				}
			}()
			c := Write(nil)
			c.Struct(record)
		})
	}
}
