package dirstore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/tiering/internal/objectstore"
)

// Config says where the store is, and how to tell it from an empty mount point.
type Config struct {
	Root string
	// ClusterFolder is the key prefix of the cluster's objects. If it exists, the root is the store, even after a copy that left
	// out hidden folders.
	ClusterFolder string
	// HasSegments reports whether the metadata lists segments in the store; nil means that it never does.
	HasSegments func(context.Context) (bool, error)
}

// checkMounted returns an error if the root is not the store. A file system that is not mounted looks like a store that has lost
// everything, so .unfinished marks the real one. A root without it is a new store only while no segment is known to be there.
// The first write creates the mark.
func (s *Store) checkMounted(ctx context.Context, op, key string) error {
	mark := filepath.Join(s.root, unfinished)
	_, err := os.Stat(mark)
	if errors.Is(err, fs.ErrNotExist) {
		if s.marked.Load() {
			return s.requireMark(op, key)
		}
		if !s.hasClusterFolder() {
			switch used, err := s.hasSegments(ctx); {
			case used:
				return s.requireMark(op, key)
			case op != opPut:
				return nil
			case err != nil:
				return &objectstore.Error{Kind: objectstore.ErrTransient, Op: op, Key: key, Err: fmt.Errorf("cannot tell yet whether %s is a new store: %w", s.root, err)}
			}
		}
		err = os.MkdirAll(mark, 0o755)
		if err == nil {
			err = vfs.OS{}.SyncDir(s.root)
		}
	}
	if err != nil {
		return failed(op, key, err)
	}
	s.marked.Store(true)
	return nil
}

func (s *Store) hasClusterFolder() bool {
	_, err := os.Stat(filepath.Join(s.root, filepath.FromSlash(s.config.ClusterFolder)))
	return err == nil && s.config.ClusterFolder != ""
}

func (s *Store) hasSegments(ctx context.Context) (bool, error) {
	if s.config.HasSegments == nil {
		return false, nil
	}
	return s.config.HasSegments(ctx)
}

// requireMark looks for the mark once more, because the store's first write may have created it since it was found missing.
func (s *Store) requireMark(op, key string) error {
	if _, err := os.Stat(filepath.Join(s.root, unfinished)); err == nil {
		return nil
	}
	return &objectstore.Error{Kind: objectstore.ErrTransient, Op: op, Key: key, Err: fmt.Errorf(
		"%s does not hold the store: mount its file system; if the store is lost for good, create the folder %s to start with an empty one",
		s.root, filepath.Join(s.root, unfinished))}
}

// mounted runs an operation, and accepts its result only if the store was there both before and after.
func (s *Store) mounted(ctx context.Context, op, key string, operation func() error) error {
	if err := s.checkMounted(ctx, op, key); err != nil {
		return err
	}
	err := operation()
	if away := s.checkMounted(ctx, op, key); away != nil {
		return away
	}
	if err != nil {
		return failed(op, key, err)
	}
	return nil
}
