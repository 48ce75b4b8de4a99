package listener

import (
	"io"
	"strings"
	"testing"
)

var proxyHeaders = map[string]string{
	"PROXY TCP4 192.0.2.1 192.0.2.2 1 2\r\n":     "192.0.2.1",
	"PROXY TCP6 2001:db8::1 ::1 1 2\r\n":         "2001:db8::1",
	"PROXY UNKNOWN\r\n":                          "invalid IP",
	"PROXY TCP4 ::1 ::1 1 2\r\n":                 "error",
	"PROXY TCP4 192.0.2.1\r\n":                   "error",
	"PROXY " + strings.Repeat("x", 200) + "\r\n": "error",
	"no header at all":                           "error",

	proxyV2Signature + "\x21\x11\x00\x0f\xc0\x00\x02\x01destportTLV":   "192.0.2.1",
	proxyV2Signature + "\x21\x21\x00\x24" + strings.Repeat("\x01", 36): "101:101:101:101:101:101:101:101",
	proxyV2Signature + "\x20\x11\x00\x02xx":                            "invalid IP",
	proxyV2Signature + "\x21\x11\x00\x04abcd":                          "error",
	proxyV2Signature + "\x21\x11\xff\xffabcd":                          "error",
	proxyV2Signature + "\x31\x11\x00\x00":                              "error",
}

func TestProxyHeader(t *testing.T) {
	for header, want := range proxyHeaders {
		r := strings.NewReader(header + "rest")
		address, err := readProxyHeader(r)
		rest, _ := io.ReadAll(r)
		if (err != nil) != (want == "error") || err == nil && (address.String() != want || string(rest) != "rest") {
			t.Errorf("%q: got %s, %v with %q unread; want %s with the rest unread", header, address, err, rest, want)
		}
	}
}

func FuzzProxyHeader(f *testing.F) {
	for header := range proxyHeaders {
		f.Add(header)
	}
	f.Fuzz(func(t *testing.T, header string) { _, _ = readProxyHeader(strings.NewReader(header)) })
}
