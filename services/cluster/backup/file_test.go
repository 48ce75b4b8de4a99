package backup

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/kafka/metarecord"
)

func sample() *Metadata {
	return &Metadata{ClusterID: "cluster", Records: [][]byte{metarecord.Encode(&metarecord.FeatureLevelRecord{Name: "metadata.version", FeatureLevel: 33})}}
}

func TestFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "backup")
	if err := Write(path, sample()); err != nil {
		t.Fatal(err)
	}
	if image, err := ReadImage(path); err != nil || image.FeatureLevel("metadata.version") != 33 {
		t.Fatalf("got %v, %v; want the sample", image, err)
	}
	if info, _ := os.Stat(path); info.Mode().Perm() != 0o600 {
		t.Errorf("got mode %v, want 0600", info.Mode())
	}
	good, _ := os.ReadFile(path)
	other, _ := Encode(Inventory{})
	for want, data := range map[string][]byte{
		"unexpected end":     good[:len(good)/2],
		"checksum":           bytes.Replace(good, []byte(`"cluster"`), []byte(`"clusteR"`), 1),
		"chancery inventory": other,
	} {
		if err := decode(data, &Metadata{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}

func FuzzDecode(f *testing.F) {
	data, _ := Encode(sample())
	f.Add(data, sample().Records[0])
	f.Fuzz(func(t *testing.T, data, record []byte) {
		var m Metadata
		if decode(data, &m) == nil {
			m.Records = append(m.Records, record)
			m.Image()
		}
	})
}
