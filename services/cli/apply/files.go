package apply

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"chancery.example/chancery.git/services/admin/manifest"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/cluster/config"
)

// fileReader collects the files that the paths of -f stand for.
type fileReader struct {
	s     *session.Session
	paths []string
	// bytesLeft is what all further files may have together.
	bytesLeft int64
	files     []manifest.File
	// skipped are the entries of directories behind which files may be missing. They keep a plan from pruning.
	skipped []manifest.File
}

// readManifests reads files, and those in and below directories. It reports the errors of all paths at once.
func readManifests(ctx context.Context, s *session.Session, paths []string) ([]manifest.File, error) {
	r := &fileReader{s: s, paths: paths, bytesLeft: manifest.MaxBytes}
	var errs []error
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil && info.IsDir() {
			errs = append(errs, r.readDirectory(ctx, path))
		} else {
			errs = append(errs, r.readFile(ctx, path))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	// A failed export leaves an empty file, which would match every cluster.
	if !slices.ContainsFunc(r.files, hasContent) {
		return nil, fmt.Errorf("there is nothing to apply in %s: every file is empty, or has only comments", strings.Join(paths, ", "))
	}
	return append(r.files, r.skipped...), nil
}

// readDirectory passes over hidden entries, since they hold git's and editors' copies.
func (r *fileReader) readDirectory(ctx context.Context, root string) error {
	filesBefore := len(r.files)
	err := fs.WalkDir(os.DirFS(root), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return fmt.Errorf("%s: %w", root, err)
		}
		isHidden := name != "." && strings.HasPrefix(filepath.Base(name), ".")
		if isHidden && entry.IsDir() {
			return fs.SkipDir
		}
		if isHidden {
			return nil
		}
		path := filepath.Join(root, name)
		if !entry.IsDir() && isYAML(name) {
			return r.readFile(ctx, path)
		}
		if why := mayHideFiles(path, entry, r.paths); why != "" {
			r.skipped = append(r.skipped, manifest.File{Name: path, Skipped: why})
		}
		return nil
	})
	if err != nil {
		return err
	}
	if len(r.files) == filesBefore {
		return fmt.Errorf("%s has no .yaml or .yml file", root)
	}
	return nil
}

func isYAML(name string) bool {
	extension := strings.ToLower(filepath.Ext(name))
	return extension == ".yaml" || extension == ".yml"
}

func (r *fileReader) readFile(ctx context.Context, path string) error {
	data, err := r.s.ReadUpTo(ctx, path, r.bytesLeft+1) // One more byte tells too much from just enough.
	r.bytesLeft -= int64(len(data))
	if err != nil {
		return err
	}
	if r.bytesLeft < 0 {
		limit := phrase.SizeCell(int64(manifest.MaxBytes))
		return fmt.Errorf("with %s, the files are larger than %s; split them, and apply each part by itself", path, limit)
	}
	for i, line := range bytes.SplitAfter(data, []byte("\n")) {
		if !utf8.Valid(line) || bytes.IndexByte(line, 0) >= 0 {
			return fmt.Errorf("%s:%d: this is not UTF-8 text; save the file as UTF-8", path, i+1)
		}
	}
	// Files that were joined with cat keep their byte order marks.
	data = bytes.ReplaceAll(data, []byte("\n\ufeff"), []byte("\n"))
	r.files = append(r.files, manifest.File{Name: path, Data: data})
	return nil
}

// hasContent reports whether a file has more than comments and the marks between YAML's documents.
func hasContent(f manifest.File) bool {
	for line := range bytes.Lines(f.Data) {
		text, _, _ := bytes.Cut(line, []byte("#"))
		if !slices.Contains([]string{"", "---", "..."}, string(bytes.TrimSpace(text))) {
			return true
		}
	}
	return false
}

// mayHideFiles says why an entry of a directory looks as if files are missing behind it. Roots are the paths that are read.
func mayHideFiles(path string, entry fs.DirEntry, roots []string) string {
	if entry.IsDir() {
		if entries, err := os.ReadDir(path); err == nil && len(entries) == 0 {
			return "the directory is empty, like a submodule that is not checked out; fill it, or remove it"
		}
		return ""
	}
	if filepath.Ext(path) == ".json" && !slices.Contains(roots, path) { // Most are schemas.
		if data, _ := config.ReadFileUpTo(path, manifest.MaxBytes); bytes.Contains(data, []byte(`"kafka.strimzi.io/`)) {
			return "JSON in a directory is not read, and this holds Strimzi's resources; name it with another -f, or remove it"
		}
	}
	if entry.Type()&fs.ModeSymlink == 0 {
		return ""
	}
	target, err := os.Stat(path)
	if err != nil {
		return "the symbolic link leads nowhere; repair it, or remove it"
	}
	isRead := slices.ContainsFunc(roots, func(root string) bool {
		info, err := os.Stat(root)
		return err == nil && os.SameFile(info, target)
	})
	if target.IsDir() && !isRead {
		return "a symbolic link to a directory is not followed; name it with another -f, or remove it"
	}
	return ""
}

const maxSecretBytes = 1 << 20

func secretReader(s *session.Session) manifest.ReadSecret {
	return func(secret manifest.Secret) (string, error) { return readSecret(s, secret) }
}

func readSecret(s *session.Session, secret manifest.Secret) (string, error) {
	if secret.Env != "" {
		if value := s.Getenv(secret.Env); value != "" {
			return value, nil
		}
		return "", fmt.Errorf("the environment variable %s is empty or not set", secret.Env)
	}
	path := secret.File
	if !filepath.IsAbs(path) {
		path = filepath.Join(filepath.Dir(secret.At.File), path)
	}
	data, err := s.ReadFile(s.Cmd.Context(), path, maxSecretBytes)
	value := strings.TrimRight(string(data), "\r\n")
	if err == nil && value == "" {
		err = fmt.Errorf("%s is empty", path)
	}
	return value, err
}
