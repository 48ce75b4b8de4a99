package clusterdir

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery.example/chancery.git/services/operations/clusterdir/plan"
)

// releasedFolder unpacks what a release's init has written. Its keys have never protected anything. The time is that of its files,
// so that the certificates stay valid.
func releasedFolder(t *testing.T, archive string) folder {
	data, err := os.ReadFile(archive)
	must(t, err)
	unzipped, err := gzip.NewReader(bytes.NewReader(data))
	must(t, err)
	f := folder{T: t, files: plan.Files{}}
	entries := tar.NewReader(unzipped)
	for {
		header, err := entries.Next()
		if errors.Is(err, io.EOF) {
			return f
		}
		must(t, err)
		if header.Typeflag == tar.TypeReg {
			f.files[path.Clean(header.Name)], err = io.ReadAll(entries)
			must(t, err)
			f.now = header.ModTime.Add(time.Hour)
		}
	}
}

func TestTheFolderOfEachReleaseKeepsItsKeysAndIDs(t *testing.T) {
	for _, release := range []string{"1.0", "1.1"} {
		t.Run(release, func(t *testing.T) { checkKeysAndIDsStay(t, releasedFolder(t, "testdata/"+release+".tar.gz")) })
	}
}

func checkKeysAndIDsStay(t *testing.T, f folder) {
	released := maps.Clone(f.files)
	f.edit("machines:\n", addMachine)
	f.run(plan.Request{})
	f.want(string(f.files["m5/storaged.properties"]), `(?m)^node.id=4$`)
	ids := regexp.MustCompile(`(?m)^[a-z.]+\.id=.*$`)
	for name, before := range released {
		after := f.files[name]
		isKey := strings.HasSuffix(name, ".pem") || strings.HasSuffix(name, ".key") || strings.HasSuffix(name, ".password")
		if isKey && !bytes.Equal(after, before) {
			t.Errorf("%s has changed, want the release's", name)
		}
		if got, want := ids.FindAllString(string(after), -1), ids.FindAllString(string(before), -1); !slices.Equal(got, want) {
			t.Errorf("%s has %q, want %q", name, got, want)
		}
	}
}
