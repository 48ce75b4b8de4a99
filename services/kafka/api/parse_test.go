package api

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestParseRejectsNullOnlyWhereTheSchemaDoes(t *testing.T) {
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
		{"nullable", &kmsg.MetadataRequest{Version: 1}, "\xff\xff\xff\xff", nil},
		{"true as 0xff", &kmsg.MetadataRequest{Version: 4}, "\x00\x00\x00\x00\xff", nil},
		{"unknown tag and trailing bytes", &kmsg.DeleteGroupsRequest{Version: 2}, "\x01\x01\x09\x01x\x00", nil},
	} {
		if got := Parse(x.req, []byte(x.body)); !errors.Is(got, x.want) {
			t.Errorf("%s: got %v, want %v", x.name, got, x.want)
		}
	}
}
