package browse

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

func TestAFilterBuildsOnlyTheMembersThatItCanSee(t *testing.T) {
	for expression, want := range map[string]string{
		`record.value.a.b > 1 && has(record.value.c) && record.key.d == 1`:       "a c",
		`record.value.items.exists(i, i.n == record.value.n)`:                    "items n",
		`[{"a":1}].exists(record, record.a == .record.value.b)`:                  "b",
		`record.value.a == 1 && size(record.value) == 2`:                         "all",
		`record.value.exists(name, name == "a")`:                                 "all",
		`"a" in record.value`:                                                    "all",
		`(record.offset > 0 ? record.value : record.key).a == 1`:                 "all",
		`[{"a":1}].exists(record, record.a == 1 && .record.value == {"b": 1.0})`: "all",
		`record.value`: "all",
	} {
		f, err := NewFilter(expression, "")
		check(t, err)
		got := "all"
		if f.valueMembers != nil {
			got = strings.Join(slices.Sorted(maps.Keys(f.valueMembers)), " ")
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", expression, got, want)
		}
	}
}
