package connect

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/base/lists"
)

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// relativeKeys returns the keys with which the context's properties file names another file by a relative path.
func (c Context) relativeKeys(p Properties) []string {
	return lists.Filter(slices.Sorted(maps.Keys(p)), func(key string) bool {
		_, overridden := c.Properties[key]
		return strings.HasSuffix(key, ".location") && !overridden && p.Get(key) != "" && !filepath.IsAbs(p.Get(key))
	})
}

func (c Context) besideFile(path string) string {
	return filepath.Join(filepath.Dir(c.CommandConfig), path)
}

// findBesideFile lets a properties file work from any directory. The working directory comes first, as it does for Kafka's clients.
func (c Context) findBesideFile(p Properties) {
	for _, key := range c.relativeKeys(p) {
		if beside := c.besideFile(p.Get(key)); !exists(p.Get(key)) && exists(beside) {
			p[key] = beside
		}
	}
}

// RelativePaths returns a warning about the files that the context finds only from the working directory, or nil. p is from Load.
func (c Context) RelativePaths(p Properties) (warning error) {
	for _, key := range c.relativeKeys(p) {
		if path := p.Get(key); exists(path) && !exists(c.besideFile(path)) {
			const text = "%s=%s is found only from this directory: write an absolute path in %s"
			warning = errors.Join(warning, fmt.Errorf(text, key, path, c.CommandConfig))
		}
	}
	return warning
}
