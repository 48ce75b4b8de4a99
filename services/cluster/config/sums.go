package config

import (
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"regexp"
)

// Sum is the checksum by which a cluster's folder and a process tell the contents of a file.
func Sum(data []byte) string { return fmt.Sprintf("%x", sha256.Sum256(data)) }

// sumsOf returns the checksums of a properties file, and of the files in its directory that it names. It runs before the process reads those,
// so a file that changes meanwhile costs a restart, and is never taken for the one in use.
func sumsOf(path string, data []byte) map[string]string {
	sums := map[string]string{path: Sum(data)}
	beside := regexp.MustCompile(regexp.QuoteMeta(filepath.Dir(path)) + `/[\w.@+/-]+`)
	for _, name := range beside.FindAllString(string(data), -1) {
		if contents, err := ReadFile(name); err == nil {
			sums[name] = Sum(contents)
		}
	}
	return sums
}
