package storetest

import (
	"context"
	"errors"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"

	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
)

// Bucket is a store in memory. Like a directory bucket, it lists only whole folders, and in no order. The zero value is empty, and its
// fields may be changed between requests.
type Bucket struct {
	// Versioned keeps what is replaced or deleted, and Locked refuses both.
	Versioned, Locked bool
	// Deny is asked about each request, unless it is nil.
	Deny func(op, key string) bool

	mu     sync.Mutex
	serial int
	// objects has each key's versions, the oldest first.
	objects map[string][]version
}

type version struct {
	id, data string
	isMarker bool
}

// Set stores an object, whatever the bucket refuses.
func (b *Bucket) Set(key, data string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.add(key, version{data: data})
}

// Holding returns the keys of the versions that contain a text.
func (b *Bucket) Holding(text string) (keys []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for key, versions := range b.objects {
		for _, v := range versions {
			if !v.isMarker && strings.Contains(v.data, text) {
				keys = append(keys, key)
			}
		}
	}
	slices.Sort(keys)
	return keys
}

func (b *Bucket) add(key string, v version) {
	if b.objects == nil {
		b.objects = map[string][]version{}
	}
	if b.Versioned {
		b.serial++
		v.id = strconv.Itoa(b.serial)
	} else {
		delete(b.objects, key)
	}
	b.objects[key] = append(b.objects[key], v)
}

func (b *Bucket) current(key string) (version, error) {
	versions := b.objects[key]
	if len(versions) == 0 || versions[len(versions)-1].isMarker {
		return version{}, objectstore.ErrNotFound
	}
	return versions[len(versions)-1], nil
}

// request runs a function that returns the kind of its error.
func (b *Bucket) request(op, key string, do func() error) error {
	if b.Deny != nil && b.Deny(op, key) {
		return &objectstore.Error{Kind: objectstore.ErrCredentials, Op: op, Key: key, Code: "AccessDenied"}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if kind := do(); kind != nil {
		return &objectstore.Error{Kind: kind, Op: op, Key: key}
	}
	return nil
}

// Put implements blob.Store.
func (b *Bucket) Put(_ context.Context, o blob.PutObject) error {
	data, err := io.ReadAll(io.NewSectionReader(o.Body, 0, o.Bytes))
	if err != nil {
		return err
	}
	return b.request("put", o.Key, func() error {
		if _, err := b.current(o.Key); err == nil && b.Locked {
			return objectstore.ErrRejected
		}
		b.add(o.Key, version{data: string(data)})
		return nil
	})
}

// Get implements blob.Store.
func (b *Bucket) Get(_ context.Context, key string, start, end int64) (body io.ReadCloser, size int64, err error) {
	err = b.request("get", key, func() error {
		v, err := b.current(key)
		body = io.NopCloser(io.NewSectionReader(strings.NewReader(v.data), start, end-start))
		size = int64(len(v.data))
		return err
	})
	return body, size, err
}

// Head implements blob.Store.
func (b *Bucket) Head(_ context.Context, key string) (info blob.Info, err error) {
	err = b.request("head", key, func() error {
		v, err := b.current(key)
		info = blob.Info{Key: key, Bytes: int64(len(v.data)), VersionID: v.id}
		return err
	})
	return info, err
}

// List implements blob.Store.
func (b *Bucket) List(_ context.Context, prefix, _ string) (page blob.Page, err error) {
	err = b.request("list", prefix, func() error {
		if prefix != "" && !strings.HasSuffix(prefix, "/") {
			return objectstore.ErrRejected
		}
		for key := range b.objects {
			if v, err := b.current(key); err == nil && strings.HasPrefix(key, prefix) {
				page.Objects = append(page.Objects, blob.Info{Key: key, Bytes: int64(len(v.data))})
			}
		}
		return nil
	})
	return page, err
}

// ListVersions implements blob.Versioned.
func (b *Bucket) ListVersions(_ context.Context, prefix string, visit func(blob.Version)) error {
	return b.request("list_versions", prefix, func() error {
		for key, versions := range b.objects {
			for i, v := range versions {
				if strings.HasPrefix(key, prefix) {
					visit(blob.Version{Key: key, ID: v.id, IsLatest: i == len(versions)-1, IsDeleteMarker: v.isMarker})
				}
			}
		}
		return nil
	})
}

// DeleteVersions implements blob.Versioned.
func (b *Bucket) DeleteVersions(_ context.Context, objects []blob.Version) []error {
	op := "delete"
	if objects[0].ID != "" {
		op = "delete_version"
	}
	err := b.request(op, objects[0].Key, func() error {
		if b.Locked {
			return objectstore.ErrRejected
		}
		for _, o := range objects {
			if b.Versioned && o.ID == "" {
				b.add(o.Key, version{isMarker: true})
			} else if versions, ok := b.objects[o.Key]; ok {
				b.objects[o.Key] = slices.DeleteFunc(versions, func(v version) bool { return v.id == o.ID })
			}
		}
		return nil
	})
	return objectstore.AnyFailed(slices.Repeat([]error{err}, len(objects)))
}

// Delete implements blob.Store.
func (b *Bucket) Delete(ctx context.Context, keys []string) []error {
	return b.DeleteVersions(ctx, blob.Unversioned(keys))
}

// DeleteOne implements blob.SingleDeleter.
func (b *Bucket) DeleteOne(ctx context.Context, key, versionID string) error {
	return errors.Join(b.DeleteVersions(ctx, []blob.Version{{Key: key, ID: versionID}})...)
}

// Close implements blob.Store.
func (*Bucket) Close() error { return nil }
