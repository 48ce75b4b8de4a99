package vfs

import (
	"os/exec"
	"strconv"
	"strings"
	"testing"
)

func TestSizeIsThatOfDf(t *testing.T) {
	dir := t.TempDir()
	out, err := exec.CommandContext(t.Context(), "df", "-Pk", dir).Output()
	if err != nil {
		t.Fatal(err)
	}
	_, line, _ := strings.Cut(string(out), "\n")
	usedKiB, _ := strconv.ParseFloat(strings.Fields(line)[2], 64)
	availableKiB, _ := strconv.ParseFloat(strings.Fields(line)[3], 64)
	total, _, err := Space(dir)
	if ratio := float64(total) / 1024 / (usedKiB + availableKiB); err != nil || ratio < 0.99 || ratio > 1.01 {
		t.Errorf("got %d bytes and %v; df says\n%s", total, err, out)
	}
}
