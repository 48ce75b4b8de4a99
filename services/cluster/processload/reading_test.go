package processload

import (
	"os"
	"testing"
	"testing/fstest"
	"time"
)

func TestBusyRatio(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		after Reading
		want  float64
	}{
		"one core of four":            {Reading{Used: 10 * s, Processors: 4}, 0.25},
		"at a quota of 500m":          {Reading{Used: 5 * s, Processors: 2, QuotaCores: 0.5}, 1},
		"a quota above the host":      {Reading{Used: 10 * s, Processors: 2, QuotaCores: 8}, 0.5},
		"a crowded host":              {Reading{Used: 5 * s, Waited: 20 * s, Processors: 2}, 1},
		"idle on a crowded host":      {Reading{Used: 10 * s / 64, Waited: 20 * s, Processors: 2}, 19.0 / 64},
		"a request on a full node":    {Reading{Used: 10 * s, Waited: 15 * s, Processors: 16}, 1},
		"short waits on a large node": {Reading{Used: 40 * s, Waited: 5 * s, Processors: 18}, 0.25},
		"a thread has ended":          {Reading{Used: 5 * s, Waited: -20 * s, Processors: 2}, 0.25},
	} {
		c.after.At = time.Time{}.Add(10 * s)
		if got := c.after.Since(Reading{}).BusyRatio; got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestQuotaOfCgroups(t *testing.T) {
	for name, c := range map[string]struct {
		membership string
		files      map[string]string
		want       float64
	}{
		"no cgroups":   {"", nil, 0},
		"unlimited":    {"0::/\n", map[string]string{"cpu.max": "max 100000\n"}, 0},
		"a container":  {"0::/\n", map[string]string{"cpu.max": "50000 100000\n"}, 0.5},
		"a parent's":   {"0::/a/b\n", map[string]string{"a/b/cpu.max": "300000 100000", "a/cpu.max": "150000 100000"}, 1.5},
		"version 1":    {"4:cpu,cpuacct:/pod\n", map[string]string{"cpu/cpu.cfs_quota_us": "25000", "cpu/cpu.cfs_period_us": "100000"}, 0.25},
		"1, unlimited": {"4:cpu:/\n", map[string]string{"cpu/cpu.cfs_quota_us": "-1", "cpu/cpu.cfs_period_us": "100000"}, 0},
		"malformed":    {"0::../..\nx", map[string]string{"cpu.max": "5"}, 0},
	} {
		root := fstest.MapFS{"proc/self/cgroup": {Data: []byte(c.membership)}}
		for file, text := range c.files {
			root["sys/fs/cgroup/"+file] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := quotaCores(root); got != c.want {
			t.Errorf("%s: got %v cores, want %v", name, got, c.want)
		}
	}
}

func TestWaitsOfAllThreadsCount(t *testing.T) {
	threads := fstest.MapFS{"7/task/7/schedstat": {Data: []byte("900 20 1\n")}, "7/task/8/schedstat": {Data: []byte("500 3 1\n")}}
	proc := t.TempDir()
	if err := os.CopyFS(proc, threads); err != nil {
		t.Fatal(err)
	}
	if got := waitedForProcessors(proc, 7); got != 23 {
		t.Errorf("got %v, want 23ns", got)
	}
}
