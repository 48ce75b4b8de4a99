package segmentstore_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/storetest"
)

// oddBucket has the habits of real stores.
type oddBucket struct {
	storetest.Bucket
	putErr, listErr, batchErr error
	firstByte                 time.Duration
	encryption                string
	// versionless are the keys for which Head names no version.
	versionless []string
	// listsAtMost cuts the listings of versions, and keeps makes deletions do nothing.
	listsAtMost int
	keeps       bool
	listings    atomic.Int64
}

func (b *oddBucket) Put(ctx context.Context, o blob.PutObject) error {
	if b.putErr != nil {
		return b.putErr
	}
	return b.Bucket.Put(ctx, o)
}

func (b *oddBucket) Get(ctx context.Context, key string, start, end int64) (io.ReadCloser, int64, error) {
	if err := lifecycle.Sleep(ctx, b.firstByte); err != nil {
		return nil, 0, err
	}
	return b.Bucket.Get(ctx, key, start, end)
}

func (b *oddBucket) Head(ctx context.Context, key string) (blob.Info, error) {
	info, err := b.Bucket.Head(ctx, key)
	info.Encryption = b.encryption
	if slices.Contains(b.versionless, key) {
		info.VersionID = ""
	}
	return info, err
}

func (b *oddBucket) List(ctx context.Context, prefix, token string) (blob.Page, error) {
	b.listings.Add(1)
	if b.listErr != nil {
		return blob.Page{}, b.listErr
	}
	return b.Bucket.List(ctx, prefix, token)
}

func (b *oddBucket) ListVersions(ctx context.Context, prefix string, visit func(blob.Version)) error {
	var all []blob.Version
	err := b.Bucket.ListVersions(ctx, prefix, func(v blob.Version) { all = append(all, v) })
	slices.SortStableFunc(all, func(a, b blob.Version) int { return strings.Compare(a.Key, b.Key) })
	for i, v := range all {
		if b.listsAtMost == 0 || i < b.listsAtMost {
			visit(v)
		}
	}
	return err
}

func (b *oddBucket) DeleteVersions(ctx context.Context, objects []blob.Version) []error {
	if b.batchErr != nil || b.keeps {
		return objectstore.AnyFailed(slices.Repeat([]error{b.batchErr}, len(objects)))
	}
	return b.Bucket.DeleteVersions(ctx, objects)
}

// fill stores the objects of some numbers, and returns their keys.
func (b *oddBucket) fill(from, to int) (keys []string) {
	for i := from; i < to; i++ {
		keys = append(keys, fmt.Sprintf("f/%03d", i))
		b.Set(keys[len(keys)-1], "secret")
	}
	return keys
}

var (
	errInternal = &objectstore.Error{Kind: objectstore.ErrTransient, Op: "put", Code: "InternalError", Err: errors.New("the store's words")}
	errDenied   = &objectstore.Error{Kind: objectstore.ErrCredentials, Op: "put", Code: "AccessDenied", Err: errors.New("the store's words")}
)

func TestAStoreThatIsSlowToBeginIsRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := new(oddBucket)
		m := storetest.Manager(t, b)
		s, d, _ := storetest.Segment(uuid.Random(), 0, 100)
		storetest.Copy(t, m, s, d)
		b.firstByte = 6 * time.Second
		storetest.Read(t, m, s, 0, 100)
	})
}

func TestAFailingStoreIsAskedLessAndLess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &oddBucket{listErr: errInternal}
		claims := storetest.Manager(t, b).Objects(objectstore.ForClaims)
		for range 60 {
			for shard := range 50 {
				claims.List(t.Context(), fmt.Sprint(shard, "/"), nil)
			}
			time.Sleep(time.Second)
		}
		if got := b.listings.Load(); got > 100 {
			t.Errorf("got %d listings for 50 shards in a minute, want little more than one for each", got)
		}
	})
}

func TestAStoreCountsAsFullIfOnlyUploadsKeepFailing(t *testing.T) {
	for name, c := range map[string]struct {
		putErr, listErr error
		want            bool
	}{"an internal error": {errInternal, nil, true}, "a denial": {errDenied, nil, true}, "an outage": {errInternal, errInternal, false}} {
		synctest.Test(t, func(t *testing.T) {
			b := &oddBucket{putErr: c.putErr, listErr: c.listErr}
			m := storetest.Manager(t, b)
			go m.Watch(t.Context())
			points := m.Objects(objectstore.ForPoints)
			var err error
			for attempt := range 4 {
				err = points.Put(t.Context(), "k", []byte("a pack"))
				if attempt == 0 && m.Full() != nil {
					t.Errorf("%s: one failure makes the store full", name)
				}
				time.Sleep(5 * time.Second)
			}
			if full := m.Full(); strings.Contains(fmt.Sprint(full), "the store's words") != c.want || objectstore.IsRefusal(err) != c.want {
				t.Errorf("%s: got %v from an upload, and %v; want a refusal, and a full store that is quoted: %t", name, err, full, c.want)
			}
			b.putErr = nil
			if err := errors.Join(points.Put(t.Context(), "k", []byte("a pack")), m.Full()); err != nil {
				t.Errorf("%s: got %v once there is room", name, err)
			}
		})
	}
}

func TestObjectsAreDeletedAlthoughBatchesFail(t *testing.T) {
	for _, batchErr := range []error{errDenied, errInternal} {
		synctest.Test(t, func(t *testing.T) {
			b := &oddBucket{batchErr: batchErr}
			if errs := storetest.Objects(t, b).Delete(t.Context(), b.fill(0, 5)); errs != nil || len(b.Holding("")) > 0 {
				t.Errorf("after %v: got %v, and %q is left; want nothing", batchErr, errs, b.Holding(""))
			}
		})
	}
}

func TestWhatIsErasedIsGone(t *testing.T) {
	for name, prepare := range map[string]func(*oddBucket) []string{
		"suspended versioning": func(b *oddBucket) []string {
			b.versionless = []string{"f/000", "f/002"}
			return b.fill(0, 3)
		},
		"a cut listing": func(b *oddBucket) []string {
			b.listsAtMost = 10
			for i := range 10 {
				b.Set(fmt.Sprint("f/00", i, ".other"), "")
			}
			return b.fill(0, 30)
		},
		"a deletion without effect": func(b *oddBucket) []string {
			b.keeps = true
			return b.fill(0, 3)
		},
	} {
		b := new(oddBucket)
		b.Versioned = true
		keys := prepare(b)
		errs := storetest.Manager(t, b, func(c *segmentstore.Config) { c.DeleteVersions = true }).DeleteObjects(t.Context(), keys)
		if left := b.Holding("secret"); (errs != nil) != b.keeps || len(left) > 0 && !b.keeps {
			t.Errorf("%s: got %v, and %q is left; want a failure: %t", name, errs, left, b.keeps)
		}
	}
}

func TestNoRecordsGoToAStoreThatWasSeenNotToEncrypt(t *testing.T) {
	for name, c := range map[string]struct {
		encryption string
		testFails  bool
		want       error
	}{
		"confirmed": {"aws:kms", false, nil}, "a failed test": {"", true, nil},
		"ignored": {"", false, objectstore.ErrUnencrypted}, "another kind": {"AES256", false, objectstore.ErrUnencrypted},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := &oddBucket{encryption: c.encryption}
			b.Deny = func(_, key string) bool { return c.testFails && strings.HasPrefix(key, "owner/") }
			m := storetest.Manager(t, b, func(c *segmentstore.Config) { c.Encryption = "aws:kms" })
			s, d, _ := storetest.Segment(uuid.Random(), 0, 100)
			_, copyErr := m.CopyLogSegmentData(t.Context(), s, d)
			relayErr := m.Objects(objectstore.ForRelay).Put(t.Context(), "relay/1", []byte("records"))
			for _, err := range []error{copyErr, relayErr, m.Objects(objectstore.ForPoints).MayPutRecords(t.Context()), m.Unencrypted()} {
				if !errors.Is(err, c.want) {
					t.Errorf("%s: got %v, want %v", name, err, c.want)
				}
			}
			if left := b.Holding(""); c.want != nil && len(left) > 0 {
				t.Errorf("%s: the store has %q, want nothing", name, left)
			}
			if err := m.Objects(objectstore.ForClaims).Put(t.Context(), "claim", nil); err != nil {
				t.Errorf("%s: got %v for a claim, which deletions need", name, err)
			}
		})
	}
}
