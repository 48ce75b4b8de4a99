package balance

import (
	"slices"
	"testing"
)

func FuzzStoredState(f *testing.F) {
	for _, text := range []string{"", "0", "0-5,9", "3-1,-2,x,7-99999999999", `{"to":[1,2],"dir":{"id":"x"}}`, "AAAAAAAAAAAAAAAAAAAAAQ:3"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		flags := PartitionSet(text).Flags(12)
		if again := SetOf(flags).Flags(12); !slices.Equal(flags, again) {
			t.Errorf("%q is %v, but %q is %v", text, flags, SetOf(flags), again)
		}
		if mark := ParseMark(text); mark != nil && ParseMark(mark.String()).String() != mark.String() {
			t.Errorf("the mark %q changes when it is stored", text)
		}
		if k, ok := ParseMarkKey(text); ok {
			if again, _ := ParseMarkKey(MarkKey(k)); again != k {
				t.Errorf("the key %q is %v, and then %v", text, k, again)
			}
		}
	})
}
