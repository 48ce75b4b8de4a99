package app

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/cluster/config"
)

func TestAllFindsItsMetadata(t *testing.T) {
	for name, c := range map[string]struct {
		sets string
		// clusters are the ids in the meta.properties of directories.
		clusters map[string]string
		want     string
	}{
		"no log.dirs":                 {"", nil, "data/metadata"},
		"a new cluster":               {"log.dirs=a,b", nil, "a/metadata"},
		"a new cluster, with log.dir": {"log.dir=a", nil, "a/metadata"},
		"beside another cluster":      {"log.dirs=a", map[string]string{"data/metadata": "y", "data/data": "y"}, "a/metadata"},
		"log.dirs were reordered":     {"log.dirs=b,a", map[string]string{"a": "x", "a/metadata": "x", "data/metadata": "y"}, "a/metadata"},
		"in the working directory":    {"log.dirs=a,b", map[string]string{"b": "x", "data/metadata": "x"}, "data/metadata"},
		"log.dir was never used":      {"log.dir=a", map[string]string{"data/data": "x", "data/metadata": "x"}, "data/metadata"},
		"the log directory was lost":  {"log.dirs=a", map[string]string{"data/metadata": "x"}, "data/metadata"},
		"set":                         {"log.dirs=a metadata.log.dir=m", map[string]string{"a": "x"}, "m"},
		"another working directory":   {"log.dirs=a", map[string]string{"a": "x"}, "belong to the cluster x, whose metadata is neither in a/metadata"},
		"that of another cluster":     {"log.dirs=a", map[string]string{"a": "x", "data/metadata": "y"}, "start from the directory where"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			for dir, id := range c.clusters {
				if err := os.MkdirAll(dir, 0o700); err != nil {
					t.Fatal(err)
				}
				if err := os.WriteFile(filepath.Join(dir, "meta.properties"), []byte("cluster.id="+id), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			s, err := config.Load("", append(strings.Fields(c.sets), "admin.listeners="))
			if err != nil {
				t.Fatal(err)
			}
			err = CompleteAll(s, AllFlags{Dir: "data", KafkaListen: "localhost:9092"})
			if got, _ := s.Get("metadata.log.dir"); err == nil && got != c.want || err != nil && !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %q and the error %v, want %q", got, err, c.want)
			}
		})
	}
}
