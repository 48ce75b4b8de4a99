package kafkaadmin

import (
	"testing"

	"chancery.example/chancery.git/services/kafka/report"
)

func TestShownNames(t *testing.T) {
	asked := 0
	names := NewTenantNames(func() []report.Tenant {
		asked++
		return []report.Tenant{{Name: "acme", Configs: map[string]string{"prefix": "_t0aaaaa-"}}}
	})
	if names.Show("my_topic") != "my_topic" || asked != 0 {
		t.Errorf("the tenants were listed %d times for names that need no translation", asked)
	}
	for stored, shown := range map[string]string{
		"_t0aaaaa-orders": "@acme/orders", "User:_t0aaaaa-bob": "User:@acme/bob", "_t0aaaaa-a:0,_t0aaaaa-b": "@acme/a:0,@acme/b",
		"_t0aaaaa-_t0aaaaa-a": "@acme/_t0aaaaa-a", "_t0aaaaa-@acme/a": "@acme/@acme/a", "@acme/a": "@@acme/a", "@other/a": "@other/a",
		"_t0gonee-a": "_t0gonee-a", "/data/_t0aaaaa-a-0": "/data/_t0aaaaa-a-0", "bob@acme/x": "bob@acme/x",
	} {
		if got := names.Show(stored); got != shown {
			t.Errorf("%s is shown as %s, want %s", stored, got, shown)
		}
	}
}
