package gateway_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/fake"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

func TestDescribeClientQuotas(t *testing.T) {
	c := fake.NewCluster(1)
	alice := metarecord.QuotaEntity{Type: "user", Name: new("alice")}
	for _, entity := range [][]metarecord.QuotaEntity{{alice}, {alice, {Type: "client-id"}}, {{Type: "user"}}} {
		c.Apply(&metarecord.ClientQuotaRecord{Entity: entity, Key: "producer_byte_rate", Value: 1})
	}
	k := dial(t, serve(t, c, nil))
	type filter = []kmsg.DescribeClientQuotasRequestComponent
	for i, x := range []struct {
		filter  filter
		strict  bool
		entries int
		code    errcode.Code
	}{
		{entries: 3},
		{filter: filter{{EntityType: "user", Match: alice.Name}}, entries: 2},
		{filter: filter{{EntityType: "user", Match: alice.Name}}, strict: true, entries: 1},
		{filter: filter{{EntityType: "user", MatchType: kmsg.QuotasMatchTypeDefault}}, entries: 1},
		{filter: filter{{EntityType: "ip", MatchType: kmsg.QuotasMatchTypeAny}}},
		{filter: filter{{EntityType: "user"}}, code: errcode.InvalidRequest},
	} {
		resp := ask[*kmsg.DescribeClientQuotasResponse](k, &kmsg.DescribeClientQuotasRequest{Components: x.filter, Strict: x.strict})
		if got := errcode.Code(resp.ErrorCode); got != x.code || len(resp.Entries) != x.entries {
			t.Errorf("case %d: got %v and %d entries, want %v and %d", i, got, len(resp.Entries), x.code, x.entries)
		}
	}
}
