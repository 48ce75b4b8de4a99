package testkit

import (
	"regexp"
	"strconv"
	"testing"
)

// ProcessMetric returns the value of one series of a process's metrics.
func ProcessMetric(t testing.TB, p Process, name string) float64 {
	t.Helper()
	page := Metrics(t, p.Addresses["admin"])
	match := regexp.MustCompile(`(?m)^` + name + ` (.*)`).FindStringSubmatch(page)
	if match == nil {
		t.Fatalf("%s has no metric %s in %.200s", p.Name, name, page)
	}
	value, err := strconv.ParseFloat(match[1], 64)
	if err != nil {
		t.Fatal(err)
	}
	return value
}
