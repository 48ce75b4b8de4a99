package quotas

import (
	"math"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/controllerd/internal/tenantlimit"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// quotaEntry takes the entity as pairs of type and name.
func quotaEntry(key string, value float64, entity ...string) (e kmsg.AlterClientQuotasRequestEntry) {
	for pair := range slices.Chunk(entity, 2) {
		e.Entity = append(e.Entity, kmsg.AlterClientQuotasRequestEntryEntity{Type: pair[0], Name: &pair[1]})
	}
	e.Ops = []kmsg.AlterClientQuotasRequestEntryOp{{Key: key, Value: value}}
	return e
}

func TestAlterRefusesEntriesOneByOne(t *testing.T) {
	const bytes, connections = "producer_byte_rate", "connection_creation_rate"
	valid := quotaEntry(bytes, 1, "user", "a")
	keyTwice := valid
	keyTwice.Ops = slices.Repeat(valid.Ops, 2)
	for name, entries := range map[string][]kmsg.AlterClientQuotasRequestEntry{
		"zero":             {quotaEntry(bytes, 0, "user", "a")},
		"fraction":         {quotaEntry(bytes, 1.5, "user", "a")},
		"NaN":              {quotaEntry("request_percentage", math.NaN(), "user", "a")},
		"infinite":         {quotaEntry("request_percentage", math.Inf(1), "user", "a")},
		"above long":       {quotaEntry(bytes, 1e19, "user", "a")},
		"above int":        {quotaEntry(connections, 1<<31, "ip", "::1")},
		"unknown key":      {quotaEntry("x", 1, "user", "a")},
		"no entity":        {quotaEntry(bytes, 1)},
		"empty name":       {quotaEntry(bytes, 1, "user", "")},
		"unknown type":     {quotaEntry(bytes, 1, "planet", "a")},
		"ip and user":      {quotaEntry(connections, 1, "ip", "::1", "user", "a")},
		"bytes of an ip":   {quotaEntry(bytes, 1, "ip", "::1")},
		"ip key of a user": {quotaEntry(connections, 1, "user", "a")},
		"unresolved":       {quotaEntry(connections, 1, "ip", "no address")},
		"key twice":        {keyTwice},
		"entity twice":     {valid, valid},
	} {
		req := &kmsg.AlterClientQuotasRequest{Entries: append(entries, quotaEntry(connections, 5, "ip", "127.0.0.1"))}
		image := metadata.Empty("c")
		records, resp := Alter(image, req, map[string]bool{"::1": true, "127.0.0.1": true}, tenantlimit.NewGrants(image, nil))
		got := resp.(*kmsg.AlterClientQuotasResponse).Entries
		if len(got) != 2 || got[0].ErrorCode != int16(errcode.InvalidRequest) || got[1].ErrorCode != 0 || len(records) != 1 {
			t.Errorf("%s: got %+v and %d records, want INVALID_REQUEST, a success and 1 record", name, got, len(records))
		}
	}
}
