package kafkaadmin

import "testing"

func TestTenantSizesTakeUnits(t *testing.T) {
	for _, c := range []struct{ key, value, want string }{
		{"max.local.bytes", "1.5GiB", "1610612736"}, {"max.local.bytes", "9007199254740993", "9007199254740993"},
		{"produce.byte.rate", "10MB/s", "10000000"}, {"max.local.bytes", "unlimited", "unlimited"}, {"max.local.bytes", "", ""},
		{"max.topics", "1KiB", "1KiB"}, {"listeners", "10MB", "10MB"},
		{"max.local.bytes", "10MB/s", "refused"}, {"max.local.bytes", "1,5MB", "refused"}, {"max.local.bytes", "9EiB", "refused"},
	} {
		got, err := PlainTenantValue(c.key, c.value)
		if err != nil {
			got = "refused"
		}
		if got != c.want {
			t.Errorf("%s=%s: got %s, want %s", c.key, c.value, got, c.want)
		}
	}
}
