// Package dirstore stores objects as files in a directory, for a single machine, tests or a shared file system.
//
// It owns the files below its root: each object at its key, and those that are being written in .unfinished. An object whose
// key ends in .log is two files: the log alone, which Kafka's tools read, and a sibling .indexes file with the rest of the
// object. Files are written and synced in .unfinished, then renamed, the log last, which makes the object visible. Deletion
// removes the log first. So a crash leaves all of an object, or none, or indexes without a log, which count as an unfinished
// upload. It must never follow a key out of the root.
package dirstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
)

// unfinished is the directory for objects that are being written. No key begins with a dot.
const unfinished = ".unfinished"

// The two files of an object whose log is stored separately.
const (
	logSuffix     = ".log"
	indexesSuffix = ".indexes"
)

// filesOf returns the paths of an object's files, the log first.
func filesOf(name string) []string {
	if rest, ok := strings.CutSuffix(name, logSuffix); ok {
		return []string{name, rest + indexesSuffix}
	}
	return []string{name}
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

const opPut = "put"

// Store is a directory.
type Store struct {
	config Config
	root   string
	// marked is set once the directory .unfinished has been seen, which tells the store from an empty mount point; see mount.go.
	marked atomic.Bool
}

var (
	_ blob.Store      = (*Store)(nil)
	_ blob.Unfinished = (*Store)(nil)
)

// Open creates the directory if it is missing, and checks that it can be written to.
func Open(config Config) (*Store, error) {
	s := &Store{config: config, root: filepath.Clean(config.Root)}
	if _, err := os.Stat(filepath.Join(s.root, unfinished)); err == nil {
		s.marked.Store(true)
		return s, nil
	}
	trial := filepath.Join(s.root, ".trial-"+uuid.Random().String())
	err := os.MkdirAll(trial, 0o755)
	if err == nil {
		err = os.Remove(trial)
	}
	if err != nil {
		return nil, fmt.Errorf("directory of the object store: %w", err)
	}
	return s, nil
}

// Close does nothing: no file is open between two requests.
func (s *Store) Close() error { return nil }

// failed builds an error of one of objectstore's kinds.
func failed(op, key string, err error) error {
	kind := objectstore.ErrTransient
	switch {
	case errors.Is(err, fs.ErrNotExist):
		kind = objectstore.ErrNotFound
	case errors.Is(err, fs.ErrPermission):
		kind = objectstore.ErrCredentials
	case errors.Is(err, objectstore.ErrCorrupt):
		kind = objectstore.ErrCorrupt
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		kind = objectstore.ErrFull
	case errors.Is(err, blob.ErrExists), errors.Is(err, syscall.EINVAL), errors.Is(err, syscall.ENAMETOOLONG):
		kind = objectstore.ErrRejected
	}
	return &objectstore.Error{Kind: kind, Op: op, Key: key, Err: err}
}

// file returns the path of an object.
func (s *Store) file(key string) (string, error) {
	if !filepath.IsLocal(key) || path.Clean(key) != key || strings.HasPrefix(key, ".") || strings.HasSuffix(key, indexesSuffix) {
		return "", fmt.Errorf("%q is not a path below the store: %w", key, syscall.EINVAL)
	}
	return filepath.Join(s.root, filepath.FromSlash(key)), nil
}

// piece is the part of an object stored in one file.
type piece struct {
	name       string
	temporary  string
	start, end int64
}

// Put writes an object to temporary files and renames them into place.
func (s *Store) Put(ctx context.Context, o blob.PutObject) error {
	return s.mounted(ctx, opPut, o.Key, func() error { return s.put(ctx, o) })
}

func (s *Store) put(ctx context.Context, o blob.PutObject) error {
	name, err := s.file(o.Key)
	if err != nil {
		return err
	}
	if o.IfAbsent {
		if _, err := os.Stat(name); err == nil {
			return blob.ErrExists
		}
	}
	pieces := []piece{{name: name, end: o.Bytes}}
	if files := filesOf(name); len(files) > 1 {
		pieces = []piece{{name: name, end: o.LogBytes}, {name: files[1], start: o.LogBytes, end: o.Bytes}}
	}
	for i := range pieces {
		pieces[i].temporary = filepath.Join(s.root, unfinished, uuid.Random().String())
	}
	err = write(ctx, pieces, o)
	for i := len(pieces) - 1; i >= 0 && err == nil; i-- {
		err = s.place(pieces[i].temporary, pieces[i].name)
	}
	if err != nil {
		for _, p := range pieces {
			err = errors.Join(err, remove(p.temporary))
		}
	}
	return err
}

// write writes and syncs an object's files, and verifies the input.
func write(ctx context.Context, pieces []piece, o blob.PutObject) error {
	sum := crc32.New(castagnoli)
	for _, p := range pieces {
		if err := writePiece(ctx, p, o.Body, sum); err != nil {
			return err
		}
	}
	if sum.Sum32() != o.CRC32C {
		return fmt.Errorf("%w: checksum %08x of what was to be stored, expected %08x", objectstore.ErrCorrupt, sum.Sum32(), o.CRC32C)
	}
	return nil
}

func writePiece(ctx context.Context, p piece, from io.ReaderAt, sum io.Writer) error {
	f, err := os.OpenFile(p.temporary, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	body := &contextReader{ctx: ctx, r: io.NewSectionReader(from, p.start, p.end-p.start)}
	n, err := io.CopyBuffer(struct{ io.Writer }{io.MultiWriter(f, sum)}, body, make([]byte, 256<<10))
	switch {
	case err != nil:
	case n != p.end-p.start:
		err = fmt.Errorf("%w: %d bytes of %d to be stored", io.ErrUnexpectedEOF, n, p.end-p.start)
	default:
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// place renames a file to its place. The folders are recreated when a deletion has just removed them as empty.
func (s *Store) place(temporary, name string) error {
	dir := filepath.Dir(name)
	for attempt := 0; ; attempt++ {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return err
		}
		err := os.Rename(temporary, name)
		if err == nil {
			break
		}
		if !errors.Is(err, fs.ErrNotExist) || attempt == 10 {
			return err
		}
	}
	for ; len(dir) >= len(s.root); dir = filepath.Dir(dir) {
		if err := (vfs.OS{}).SyncDir(dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

func remove(name string) error {
	if err := os.Remove(name); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// contextReader aborts a copy when its context is done.
type contextReader struct {
	ctx context.Context
	r   io.Reader
}

func (c *contextReader) Read(p []byte) (int, error) {
	if err := c.ctx.Err(); err != nil {
		return 0, err
	}
	return c.r.Read(p)
}

// Get opens a part of an object.
func (s *Store) Get(ctx context.Context, key string, start, end int64) (io.ReadCloser, int64, error) {
	b := &body{key: key, contextReader: contextReader{ctx: ctx}}
	var size int64
	err := s.mounted(ctx, "get", key, func() error {
		name, err := s.file(key)
		if err != nil {
			return err
		}
		size, err = b.open(name, start, end)
		if err == nil && start >= size && end > start {
			return fmt.Errorf("%w: the object has %d bytes, the range begins at %d", objectstore.ErrCorrupt, size, start)
		}
		return err
	})
	if err != nil {
		b.Close()
		return nil, 0, err
	}
	return b, size, nil
}

// body is an open part of an object.
type body struct {
	contextReader
	files []*os.File
	key   string
}

// open opens the files that cover a range of an object, and returns the object's total size.
func (b *body) open(name string, start, end int64) (size int64, err error) {
	var readers []io.Reader
	for _, name := range filesOf(name) {
		f, err := os.Open(name)
		if errors.Is(err, fs.ErrNotExist) && len(b.files) > 0 {
			// A deletion removes the log first, so a log without its indexes is damage.
			if _, err := os.Stat(b.files[0].Name()); err == nil {
				return 0, fmt.Errorf("%w: the file %s is missing", objectstore.ErrCorrupt, name)
			}
		}
		if err != nil {
			return 0, err
		}
		b.files = append(b.files, f)
		info, err := f.Stat()
		if err != nil {
			return 0, err
		}
		from := max(start-size, 0)
		to := min(end-size, info.Size())
		if from < to {
			readers = append(readers, io.NewSectionReader(f, from, to-from))
		}
		size += info.Size()
	}
	b.r = io.MultiReader(readers...)
	return size, nil
}

func (b *body) Read(p []byte) (int, error) {
	n, err := b.contextReader.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		err = failed("get", b.key, err)
	}
	return n, err
}

func (b *body) Close() error {
	var errs []error
	for _, f := range b.files {
		errs = append(errs, f.Close())
	}
	return errors.Join(errs...)
}

// Head describes an object; a directory keeps no metadata.
func (s *Store) Head(ctx context.Context, key string) (blob.Info, error) {
	name, err := s.file(key)
	if err != nil {
		return blob.Info{}, failed("head", key, err)
	}
	var info fs.FileInfo
	if err := s.mounted(ctx, "head", key, func() error { info, err = os.Stat(name); return err }); err != nil {
		return blob.Info{}, err
	}
	return describe(key, name, info), nil
}

// describe describes an object whose file or log exists. Missing indexes add nothing to its size.
func describe(key, name string, info fs.FileInfo) blob.Info {
	out := blob.Info{Key: key, Bytes: info.Size(), LastModified: info.ModTime()}
	for _, indexes := range filesOf(name)[1:] {
		if more, err := os.Stat(indexes); err == nil {
			out.Bytes += more.Size()
		}
	}
	return out
}

// Delete removes objects and any directories left empty.
func (s *Store) Delete(ctx context.Context, keys []string) []error {
	errs := make([]error, len(keys))
	for i, key := range keys {
		errs[i] = s.mounted(ctx, "delete", key, func() error { return s.deleteOne(ctx, key) })
	}
	return objectstore.AnyFailed(errs)
}

func (s *Store) deleteOne(ctx context.Context, key string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	name, err := s.file(key)
	if err != nil {
		return err
	}
	return s.removeFiles(filesOf(name)...)
}

// removeFiles sequentially removes files from one directory, then any directories left empty.
func (s *Store) removeFiles(names ...string) error {
	for _, name := range names {
		if err := remove(name); err != nil {
			return err
		}
	}
	dir := filepath.Dir(names[0])
	for len(dir) > len(s.root) && os.Remove(dir) == nil { // stop at the first non-empty directory
		dir = filepath.Dir(dir)
	}
	return nil
}

// pageObjects is the size from which a page of a listing ends at the next directory.
const pageObjects = 1000

// List walks the directories that can hold keys with the prefix. A token is the directory at which the walk goes on.
func (s *Store) List(ctx context.Context, prefix, token string) (blob.Page, error) {
	var page blob.Page
	begin := s.root
	if i := strings.LastIndexByte(prefix, '/'); i >= 0 {
		dir, err := s.file(prefix[:i])
		if err != nil {
			return page, failed("list", prefix, err)
		}
		begin = dir
	}
	err := s.mounted(ctx, "list", prefix, func() error {
		return s.walk(ctx, begin, func(name, key string, info fs.FileInfo) error {
			isDone := token != "" && key != "." && isWalkedBefore(key, token)
			switch {
			case info.IsDir() && isDone:
				return filepath.SkipDir
			case info.IsDir() && len(page.Objects) >= pageObjects:
				page.Next = key
				return filepath.SkipAll
			case info.IsDir() || isDone:
			case strings.HasPrefix(key, prefix) && !strings.HasPrefix(key, unfinished+"/") && !strings.HasSuffix(key, indexesSuffix):
				page.Objects = append(page.Objects, describe(key, name, info))
			}
			return nil
		})
	})
	return page, err
}

// isWalkedBefore reports whether a walk in lexical order has finished with the file or directory key by the time that it reaches dir. For dir
// "b/c", that is true of "a" and "b/a", but not of "b", which the walk is still in.
func isWalkedBefore(key, dir string) bool {
	return !strings.HasPrefix(dir, key+"/") && slices.Compare(strings.Split(key, "/"), strings.Split(dir, "/")) < 0
}

// walk calls visit for a directory, and for all below it.
func (s *Store) walk(ctx context.Context, begin string, visit func(name, key string, info fs.FileInfo) error) error {
	// With a final separator, Walk enters a directory that is a symbolic link.
	return filepath.Walk(begin+string(filepath.Separator), func(name string, info fs.FileInfo, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil // Deleted concurrently.
		}
		if err != nil {
			return err
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		relative, err := filepath.Rel(s.root, name)
		if err != nil {
			return err
		}
		return visit(name, filepath.ToSlash(relative), info)
	})
}

// ListUploads lists the files that are being written, or that a crash has left. Their keys are unknown, so they are listed
// for every prefix. Indexes without a log have the key of their object.
func (s *Store) ListUploads(ctx context.Context, _ string, visit func(blob.Upload) error) error {
	if err := s.checkMounted(ctx, "list_uploads", ""); err != nil || !s.marked.Load() {
		return err
	}
	return s.walk(ctx, s.root, func(name, key string, info fs.FileInfo) error {
		if info.IsDir() {
			return nil
		}
		if path.Dir(key) == unfinished {
			return visit(blob.Upload{UploadID: info.Name(), Begun: info.ModTime()})
		}
		rest, ok := strings.CutSuffix(name, indexesSuffix)
		if !ok {
			return nil
		}
		if _, err := os.Stat(rest + logSuffix); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return visit(blob.Upload{Key: strings.TrimSuffix(key, indexesSuffix) + logSuffix, Begun: info.ModTime()})
	})
}

// AbortUpload removes such a file.
func (s *Store) AbortUpload(ctx context.Context, key, uploadID string) error {
	return s.mounted(ctx, "abort_upload", cmp.Or(key, uploadID), func() error {
		switch {
		case uploadID == "":
			return s.abortIndexes(key)
		case filepath.Base(uploadID) != uploadID:
			return syscall.EINVAL
		}
		return remove(filepath.Join(s.root, unfinished, uploadID))
	})
}

// abortIndexes removes indexes that have no log.
func (s *Store) abortIndexes(key string) error {
	name, err := s.file(key)
	if err != nil {
		return err
	}
	if !strings.HasSuffix(name, logSuffix) {
		return syscall.EINVAL
	}
	if _, err := os.Stat(name); !errors.Is(err, fs.ErrNotExist) {
		return err // the object has since been written
	}
	return s.removeFiles(filesOf(name)[1])
}
