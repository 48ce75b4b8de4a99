package main

import (
	"testing"
	"time"
)

func TestPackageVersion(t *testing.T) {
	for described, want := range map[string]string{
		"v1.2.0":                  "1.2.0",
		"1.2.0-rc.1":              "1.2.0~rc.1",
		"v1.2.0-rc.1-3-gabc1234":  "1.2.0~rc.1+3.gabc1234",
		"v1.2.0-3-gabc1234-dirty": "1.2.0+3.gabc1234.dirty",
		"v1.2.0-dirty":            "1.2.0+dirty",
		"abc1234-dirty":           "0.0.0+20260304050607.abc1234.dirty",
	} {
		r := release{version: described, time: time.Date(2026, 3, 4, 5, 6, 7, 0, time.UTC)}
		if got := r.packageVersion(); got != want {
			t.Errorf("%s: got %s, want %s", described, got, want)
		}
	}
}
