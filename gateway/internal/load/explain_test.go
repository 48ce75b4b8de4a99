package load

import (
	"strings"
	"testing"

	"chancery.example/chancery.git/services/extensions/report"
)

func TestACrowdedHostIsNamedAsTheCause(t *testing.T) {
	for cpu, want := range map[report.CPU]bool{
		{UsedCores: 0.12, LimitCores: 2, WaitingCores: 1.85, BusyRatio: 1}:  true,
		{UsedCores: 0.5, LimitCores: 0.5, WaitingCores: 1, BusyRatio: 1}:    false,
		{UsedCores: 0.12, LimitCores: 2, WaitingCores: 0.2, BusyRatio: 0.2}: false,
	} {
		if got := cpuText("gateway a", cpu); strings.Contains(got, "other processes") != want {
			t.Errorf("got %q, want other processes to be named: %t", got, want)
		}
	}
}
