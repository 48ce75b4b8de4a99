package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"maps"
	"path"
	"slices"
)

// tarball is laid out like /usr/local, below one directory.
func (b build) tarball() ([]byte, error) {
	data, err := b.archive(under(b.name(), slices.Concat(b.program(), b.prefixed, under("share/chancery", b.settings))))
	return compress(data), err
}

// archive returns a tar archive of files and their parent directories, sorted by path.
func (r release) archive(files []file) ([]byte, error) {
	entries := map[string]file{}
	for _, f := range files {
		entries[f.path] = f
		for dir := path.Dir(f.path); dir != "."; dir = path.Dir(dir) {
			if _, ok := entries[dir+"/"]; !ok {
				entries[dir+"/"] = file{mode: 0o755}
			}
		}
	}
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		f := entries[name]
		header := &tar.Header{Name: name, Mode: f.mode, Uid: f.owner, Size: int64(len(f.data)), ModTime: r.time}
		if f.target != "" {
			header.Typeflag = tar.TypeSymlink
			header.Linkname = f.target
		}
		if err := w.WriteHeader(header); err != nil {
			return nil, err
		}
		if _, err := w.Write(f.data); err != nil {
			return nil, err
		}
	}
	err := w.Close()
	return out.Bytes(), err
}

func compress(data []byte) []byte {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	// Writes to a buffer cannot fail.
	_, _ = w.Write(data)
	_ = w.Close()
	return out.Bytes()
}
