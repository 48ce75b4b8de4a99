package storecheck

import (
	"bytes"
	"context"
	"errors"
	"io"
	"path"

	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
)

// The small segment takes one request, and the large one is uploaded in parts.
const (
	smallSegmentBytes = 1 << 10
	largeSegmentBytes = 17 << 20
)

var errOtherBytes = errors.New("the store returns other bytes than it was given")

// tryFolder tries each basic request whatever has become of the others, so that one run names all missing permissions.
func (c *checker) tryFolder(ctx context.Context, f folder) {
	const content = "a trial of the store"
	key := c.newKey(f.name)
	where := " in " + path.Join(c.Config.Store.Prefix, f.name) + "/"

	err := c.objects.Put(ctx, key, []byte(content))
	c.note("write"+where, "s3:PutObject", f.ifBroken, err)
	stored := err == nil

	listed, err := c.isListed(ctx, key)
	if err == nil && stored && !listed {
		err = errors.New("the listing lacks an object that was just written")
	}
	c.note("list"+where, "s3:ListBucket", f.ifBroken, err)

	data, err := c.objects.Get(ctx, key, 2, 5)
	if !stored && errors.Is(err, objectstore.ErrNotFound) {
		err = nil
	} else if err == nil && string(data) != content[2:7] {
		err = errOtherBytes
	}
	c.note("read"+where, "s3:GetObject", f.ifBroken, err)

	if stored {
		c.written = append(c.written, key)
		c.tryOverwrite(ctx, key, "overwrite"+where, f)
	}

	errs := c.objects.DeleteVersions(ctx, []blob.Version{{Key: key}})
	err = objectstore.FirstFailure(errs)
	if c.locked && errors.Is(err, objectstore.ErrRejected) {
		c.add("delete"+where, Warning, "objects stay until their lock ends: "+err.Error())
		return
	}
	if listed, _ := c.isListed(ctx, key); err == nil && listed { // A listing that fails has been noted.
		err = errors.New("the listing has an object that was just deleted")
	}
	c.note("delete"+where, "s3:DeleteObject", f.ifBroken, err)
}

func (c *checker) tryOverwrite(ctx context.Context, key, check string, f folder) {
	const content = "other bytes"
	if versioned, _ := c.objects.IsVersioned(ctx, key); versioned { // A read that fails has been noted, here and below.
		c.versioned = true
	}
	err := c.objects.Put(ctx, key, []byte(content))
	if objectstore.IsRefusal(err) {
		c.locked = true
		c.add(check, Warning, "the bucket forbids it, which only a purge needs: "+err.Error())
		return
	}
	if err != nil {
		c.note(check, "", f.ifBroken, err)
		return
	}
	if data, err := c.objects.Get(ctx, key, 0, int64(len(content))); err == nil && string(data) != content {
		c.note(check, "", f.ifBroken, errOtherBytes)
	}
}

func (c *checker) isListed(ctx context.Context, key string) (listed bool, err error) {
	err = c.objects.List(ctx, key, func(page []blob.Info) error {
		listed = listed || len(page) > 0
		return nil
	})
	return listed, err
}

// tryEncryption reports whether a cluster would upload records.
func (c *checker) tryEncryption(ctx context.Context) bool {
	if c.Config.S3.SSE == "" {
		return true
	}
	err := c.manager.TestEncryption(ctx)
	c.note("encryption", "", Failed, err)
	return !errors.Is(err, objectstore.ErrUnencrypted)
}

// copySegment uses the configured storage class and the fallbacks for missing features, and reads the copy back.
func (c *checker) copySegment(ctx context.Context, size int64) error {
	log := make([]byte, size)
	for i := range log {
		log[i] = byte(i % 251)
	}
	s := &objectstore.SegmentMetadata{Topic: "check", TopicID: uuid.Random(), ID: uuid.Random(), SizeBytes: size}
	key, err := c.manager.ObjectKey(s)
	if err != nil {
		return err
	}
	c.written = append(c.written, key)
	s.Custom, err = c.manager.CopyLogSegmentData(ctx, s, &objectstore.SegmentData{Log: bytes.NewReader(log)})
	if err != nil {
		return err
	}
	body, err := c.manager.FetchLogSegment(ctx, s, 0, size)
	if err != nil {
		return err
	}
	defer body.Close()
	data, err := io.ReadAll(body)
	if err == nil && !bytes.Equal(data, log) {
		return errOtherBytes
	}
	return err
}

// ask makes a request of a store that has the methods of S.
func ask[S any](ctx context.Context, c *checker, op, key string, request func(context.Context, S) error) error {
	return c.manager.Request(ctx, op, key, func(ctx context.Context, store blob.Store) error {
		able, ok := store.(S)
		if !ok {
			return &objectstore.Error{Kind: objectstore.ErrRejected, Op: op, Key: key, Err: blob.ErrUnsupported}
		}
		return request(ctx, able)
	})
}

// tryUploads tries what cleans up after a crash. A cluster does without a feature that the store lacks, but not without a permission.
func (c *checker) tryUploads(ctx context.Context) {
	note := func(check, permission string, err error) {
		if isDenied(err) {
			c.note(check, permission, Failed, err)
		} else {
			c.note(check, permission, Warning, err)
		}
	}
	key := c.newKey("v1")
	uploadID := "none"
	err := ask(ctx, c, "create_upload", key, func(ctx context.Context, store blob.Multipart) error {
		id, err := store.CreateUpload(ctx, blob.PutObject{Key: key, Checksums: blob.NoChecksums})
		if err == nil {
			uploadID = id
		}
		return err
	})
	note("begin an upload", "s3:PutObject", err)
	err = ask(ctx, c, "list_uploads", key, func(ctx context.Context, store blob.Unfinished) error {
		return store.ListUploads(ctx, c.root("v1"), func(blob.Upload) error { return nil })
	})
	note("list uploads", "s3:ListBucketMultipartUploads", err)
	err = ask(ctx, c, "abort_upload", key, func(ctx context.Context, store blob.Unfinished) error {
		return store.AbortUpload(ctx, key, uploadID)
	})
	note("abort an upload", "s3:AbortMultipartUpload", err)
}

// tryVersions tries what purges, compaction, the relay and rsm.config.delete.versions need in a versioned bucket.
func (c *checker) tryVersions(ctx context.Context) {
	if !c.versioned {
		return
	}
	key := c.newKey("v1")
	if err := c.objects.Put(ctx, key, []byte("a version")); err != nil {
		c.note("write a version", "s3:PutObject", Failed, err)
		return
	}
	c.written = append(c.written, key)
	_, err := c.objects.ListVersions(ctx, key, func(blob.Version) bool { return false })
	c.note("list versions", "s3:ListBucketVersions", Warning, err)
	ifFailed := Warning
	if c.objects.DeletesVersions() {
		ifFailed = Failed
	}
	errs := c.objects.Erase(ctx, []string{key})
	c.note("delete a version", "s3:DeleteObjectVersion", ifFailed, objectstore.FirstFailure(errs))
}
