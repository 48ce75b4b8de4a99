package api

import (
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestParseRejectsWhatKafkaDoes(t *testing.T) {
	for _, x := range []struct {
		name string
		req  kmsg.Request
		body string
		want error
	}{
		{"null array", &kmsg.DescribeGroupsRequest{}, "\xff\xff\xff\xff", errNull},
		{"empty array", &kmsg.DescribeGroupsRequest{}, "\x00\x00\x00\x00", nil},
		{"null compact array", &kmsg.DeleteGroupsRequest{Version: 2}, "\x00\x00", errNull},
		{"null bytes", &kmsg.SASLAuthenticateRequest{}, "\xff\xff\xff\xff", errNull},
		{"not nullable yet", &kmsg.MetadataRequest{}, "\xff\xff\xff\xff", errNull},
		{"longest string", &kmsg.DeleteGroupsRequest{Version: 2}, "\x02\x80\x80\x02" + strings.Repeat("a", 32767) + "\x00", nil},
		{"string too long", &kmsg.DeleteGroupsRequest{Version: 2}, "\x02\x81\x80\x02" + strings.Repeat("a", 32768) + "\x00", errLongString},
		{"nullable", &kmsg.MetadataRequest{Version: 1}, "\xff\xff\xff\xff", nil},
		{"true as 0xff", &kmsg.MetadataRequest{Version: 4}, "\x00\x00\x00\x00\xff", nil},
		{"unknown tag and trailing bytes", &kmsg.DeleteGroupsRequest{Version: 2}, "\x01\x01\x09\x01x\x00", nil},
	} {
		if got := Parse(x.req, []byte(x.body)); !errors.Is(got, x.want) {
			t.Errorf("%s: got %v, want %v", x.name, got, x.want)
		}
	}
}
