package vfs

import "testing"

func TestHostIsWritingBack(t *testing.T) {
	for meminfo, want := range map[string]bool{
		"Dirty:    900000 kB\nWriteback:     4100 kB\nWritebackTmp:  0 kB\n": true,
		"Dirty:    900000 kB\nWriteback:       12 kB\nAnonPages: 99999 kB\n": false,
		"Dirty:    900000 kB\nWritebackTmp: 99999 kB\n":                      false,
		"": false,
	} {
		if got := hostIsWritingBack(meminfo); got != want {
			t.Errorf("%q: got %t, want %t", meminfo, got, want)
		}
	}
}
