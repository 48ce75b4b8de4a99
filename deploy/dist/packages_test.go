package main

import "testing"

func TestPackageVersion(t *testing.T) {
	for version, want := range map[string]string{"1.2.0": "1.2.0", "1.2.0-rc.1": "1.2.0~rc.1"} {
		if got := (release{version: version}).packageVersion(); got != want {
			t.Errorf("%s: got %s, want %s", version, got, want)
		}
	}
}
