package segmentstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"time"

	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentobject"
)

// This file puts, gets and lists plain objects: those that are not segments, such as claims, recovery points and the relay's objects.

// Put implements objectstore.Objects.
func (l *lane) Put(ctx context.Context, key string, data []byte) error {
	if l.use != objectstore.ForRelay {
		return l.observeUpload(ctx, int64(len(data)), l.putOrFind(ctx, key, data))
	}
	if err := l.MayPutRecords(ctx); err != nil {
		return err
	}
	return l.putBytes(ctx, key, data)
}

// putOrFind stores an object. A refusal counts as success if the store already has exactly these bytes under the key.
func (l *lane) putOrFind(ctx context.Context, key string, data []byte) error {
	err := l.putBytes(ctx, key, data)
	if !objectstore.IsRefusal(err) {
		return err
	}
	// An earlier attempt may have succeeded without an answer, in a bucket that forbids overwriting.
	stored, readErr := l.Get(ctx, key, 0, int64(len(data))+1)
	if readErr == nil && bytes.Equal(stored, data) {
		return nil
	}
	return err
}

// putBytes stores an object with a checksum or without one: some stores refuse it, and a bucket with Object Lock demands it. It begins
// without one if the store has recently needed that, and tries the other way if the first is refused.
func (l *lane) putBytes(ctx context.Context, key string, data []byte) error {
	o := blob.PutObject{Key: key, Body: bytes.NewReader(data), Bytes: int64(len(data)), CRC32C: segmentobject.Checksum(data), DefaultClass: true}
	first := l.config.Checksums
	second := blob.NoChecksums
	if at := l.checksumRefusedAt.Load(); at != nil && time.Since(*at) < fallbackLifetime {
		first, second = second, first
	}
	o.Checksums = first
	err := l.send(ctx, "put", o, l.store.Put)
	if first == second || !mayLackFeature(err) {
		return err
	}
	o.Checksums = second
	if err := l.send(ctx, "put", o, l.store.Put); err != nil {
		return err
	}
	if second == blob.NoChecksums {
		l.checksumRefusedAt.Store(new(time.Now()))
	} else {
		l.checksumRefusedAt.Store(nil)
	}
	return nil
}

// maxAllocation bounds the memory that Get takes before the bytes have come.
const maxAllocation = 64 << 20

// Get implements objectstore.Objects. A broken transfer begins again, because the object may have been replaced meanwhile.
func (l *lane) Get(ctx context.Context, key string, position, length int64) ([]byte, error) {
	var data *bytes.Buffer
	counts := l.metrics.ops.Of("get")
	err := l.doGrowing(ctx, "get", key, func(ctx context.Context, progress func()) error {
		begun := time.Now()
		body, size, err := l.store.Get(ctx, key, position, position+length)
		if err != nil {
			return err
		}
		defer body.Close()
		counts.firstByte.Observe(time.Since(begun))
		want := max(0, min(length, size-position)) // It is 0 if the store does not tell the size.
		data = bytes.NewBuffer(make([]byte, 0, min(want, maxAllocation)+bytes.MinRead))
		got, err := data.ReadFrom(io.LimitReader(progressStream{body, progress}, length))
		counts.bytes.Add(got)
		if err == nil && got < want {
			return fmt.Errorf("%w: %d bytes are missing", io.ErrUnexpectedEOF, want-got)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return data.Bytes(), nil
}

// progressStream reports each read.
type progressStream struct {
	io.Reader
	progress func()
}

func (s progressStream) Read(p []byte) (int, error) {
	defer s.progress()
	return s.Reader.Read(p)
}

// List implements objectstore.Objects. Amazon's directory buckets take only prefixes that end in a slash.
func (l *lane) List(ctx context.Context, prefix string, visit func([]blob.Info) error) error {
	folder, _ := path.Split(prefix)
	unwanted := func(o blob.Info) bool { return !strings.HasPrefix(o.Key, prefix) || isFolder(o) }
	for token := ""; ; {
		var page blob.Page
		err := l.doGrowing(ctx, "list", folder, func(ctx context.Context, _ func()) (err error) {
			page, err = l.store.List(ctx, folder, token)
			return err
		})
		if err != nil {
			return err
		}
		if err := visit(slices.DeleteFunc(page.Objects, unwanted)); err != nil {
			return err
		}
		switch page.Next {
		case "":
			return nil
		case token:
			return &objectstore.Error{Kind: objectstore.ErrTransient, Op: "list", Key: folder, Err: errors.New("the store repeats a page of the listing")}
		}
		token = page.Next
	}
}

// isFolder recognizes the objects by which consoles and Hadoop's tools show a folder.
func isFolder(o blob.Info) bool {
	return strings.HasSuffix(o.Key, "/") || strings.HasSuffix(o.Key, "_$folder$")
}
