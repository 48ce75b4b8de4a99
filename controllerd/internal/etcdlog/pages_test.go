package etcdlog

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"go.etcd.io/etcd/server/v3/storage/backend"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"go.uber.org/zap"
)

// FuzzWalkPages overwrites a part of a database that has branches, long values and inline buckets.
func FuzzWalkPages(f *testing.F) {
	const keys = 200
	path := filepath.Join(f.TempDir(), "db")
	db := backend.NewDefaultBackend(zap.NewNop(), path)
	tx := db.BatchTx()
	tx.Lock()
	tx.UnsafeCreateBucket(schema.Key)
	tx.UnsafeCreateBucket(schema.Meta)
	for i := range keys {
		tx.UnsafePut(schema.Key, []byte{byte(i)}, make([]byte, 1+i%50/49*5000))
	}
	tx.Unlock()
	if err := db.Close(); err != nil {
		f.Fatal(err)
	}
	intact, err := os.ReadFile(path)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(uint32(0), []byte{})
	for page := range uint32(20) {
		f.Add(page*uint32(os.Getpagesize())+page, []byte{0xff})
	}
	f.Fuzz(func(t *testing.T, at uint32, patch []byte) {
		data := bytes.Clone(intact)
		visited := 0
		copy(data[int(at)%len(data):], patch)
		err := walkPages(bytes.NewReader(data), int64(len(data)), func(string, []byte, []byte) error {
			visited++
			return nil
		})
		if bytes.Equal(data, intact) && (err != nil || visited != keys) {
			t.Errorf("got %d keys and %v, want %d and no error", visited, err, keys)
		}
	})
}
