package clustersettings

import "testing"

func TestVersionsThatLackAFeature(t *testing.T) {
	for version, want := range map[string][2]bool{ // Membership and NewKeys
		"0.9.0": {true, true}, "0.10.3": {true, true}, "unknown": {true, true}, "0981161": {true, true}, TooOld: {true, true},
		"1.0.0": {true, true}, "1.1.0": {false, true}, "v1.1.7": {false, true},
		"1.2.0": {}, "1.2.0-rc.1": {}, "1.10.0": {}, "2.0.0+abc": {}, "test": {}, "": {},
	} {
		if got := [2]bool{Membership.IsMissingIn(version), NewKeys.IsMissingIn(version)}; got != want {
			t.Errorf("%q: got %v, want %v", version, got, want)
		}
	}
}
