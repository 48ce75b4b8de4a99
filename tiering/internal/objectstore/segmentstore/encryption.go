package segmentstore

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"time"

	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
)

// The pauses after a test of the encryption that has had a result, and after one that has failed.
const (
	encryptionTestPause  = time.Hour
	encryptionRetryPause = time.Minute
)

// encryptionTest is what the tests have shown so far.
type encryptionTest struct {
	// unencrypted is an objectstore.ErrUnencrypted, or nil.
	unencrypted error
	due         time.Time
}

// TestEncryption stores an object beside the claims, and asks how it is encrypted. Some stores ignore the header that asks for that.
func (l *lane) TestEncryption(ctx context.Context) error {
	key := path.Join(l.config.Prefix, "owner", l.config.ClusterID, "encryption-test."+uuid.Random().String())
	if err := l.putBytes(ctx, key, []byte("Chancery tests the encryption with this object. It can be deleted.\n")); err != nil {
		return err
	}
	defer l.Delete(context.WithoutCancel(ctx), []string{key})
	info, err := l.Head(ctx, key)
	if err != nil || strings.HasPrefix(info.Encryption, l.config.Encryption) {
		return err
	}
	return fmt.Errorf("%w: a test object was stored without it; remove the line rsm.config.sse=%s, or use a store that encrypts",
		objectstore.ErrUnencrypted, l.config.Encryption)
}

// MayPutRecords implements objectstore.Objects. Uploads wait only for the first test.
func (l *lane) MayPutRecords(ctx context.Context) error {
	if l.config.Encryption == "" {
		return nil
	}
	if l.encryption.Load() == nil {
		if err := l.testingEncryption.Acquire(ctx, 1); err != nil {
			return withKind("put", l.config.Prefix, err)
		}
	} else if !l.testingEncryption.TryAcquire(1) {
		return l.Unencrypted()
	}
	defer l.testingEncryption.Release(1)
	if last := l.encryption.Load(); last != nil && time.Now().Before(last.due) {
		return last.unencrypted
	}
	next := &encryptionTest{due: time.Now().Add(encryptionTestPause)}
	switch err := l.TestEncryption(ctx); {
	case err == nil:
	case errors.Is(err, objectstore.ErrUnencrypted):
		l.deps.Logger.Error("no records are uploaded", "reason", err, "runbook", "store-away")
		next.unencrypted = err
	case ctx.Err() != nil:
		return err
	default: // That proves nothing, so what was known before still holds.
		l.deps.Logger.Warn("cannot test whether the object store encrypts", "error", err)
		next = &encryptionTest{unencrypted: l.Unencrypted(), due: time.Now().Add(encryptionRetryPause)}
	}
	l.encryption.Store(next)
	return next.unencrypted
}

// Unencrypted implements objectstore.Monitor.
func (s *shared) Unencrypted() error {
	if last := s.encryption.Load(); last != nil {
		return last.unencrypted
	}
	return nil
}
