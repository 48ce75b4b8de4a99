package backup

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func keysOf(t testing.TB, text string) (Keys, error) {
	path := filepath.Join(t.TempDir(), "keys")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return ReadKeys(path)
}

const oldKey, newKey = "0123456789abcdef0123456789abcdef", "Zm9yIHRlc3RzIG9ubHksIGFuZCBsb25nIGVub3VnaA=="

func TestSealedBackupsOpenOnlyWithTheirKey(t *testing.T) {
	old, _ := keysOf(t, oldKey)
	sealed := old.Seal(sample())
	damaged := slices.Clone(sealed)
	damaged[len(damaged)/2] ^= 1
	for _, c := range []struct {
		file   string
		sealed []byte
		want   string
	}{
		{oldKey + "\n", sealed, ""},
		{"\ufeff" + newKey + "\r\n\r\n " + oldKey + " \r\n", sealed, ""},
		{newKey, sealed, "is encrypted with the key"},
		{oldKey, damaged, "is damaged"},
		{"\n", sealed, "has no key"},
		{"#" + newKey + "\n" + oldKey, sealed, "is a comment"},
		{newKey + oldKey, sealed, "two keys"},
		{"secret", sealed, "32 or more"},
		{strings.Repeat("\x01\x9f", 16), sealed, "openssl rand -base64 32"},
	} {
		keys, err := keysOf(t, c.file)
		if err == nil {
			_, err = keys.Open(c.sealed)
		}
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q: got %v, want %q", c.file, err, c.want)
		}
	}
}

func FuzzOpen(f *testing.F) {
	keys, _ := keysOf(f, oldKey)
	f.Add(keys.Seal(sample()))
	f.Add(Compress(sample()))
	f.Fuzz(func(t *testing.T, data []byte) {
		if image, err := keys.Open(data); err == nil && image.ClusterID() != "cluster" {
			t.Errorf("opened the metadata of %q, which nobody has sealed", image.ClusterID())
		}
		_ = Decompress(data, new(Metadata))
	})
}
