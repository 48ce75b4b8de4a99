// Package clusterdir reads and writes the folder of `chancery init`.
//
// It must never decide what the files say; that is package plan. It never uses the network.
package clusterdir

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"chancery.example/chancery.git/services/access/mtls/certs"
	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/cluster/config"
	"chancery.example/chancery.git/services/operations/clusterdir/plan"
)

// Options are the request, and where its outcome goes.
type Options struct {
	plan.Request
	DryRun        bool
	CheckFile     CheckFile
	Out, Warnings io.Writer
}

// Run brings a folder up to date. It writes nothing unless each process would accept its file.
func Run(o Options) error {
	if !o.DryRun {
		unlock, err := Lock(o.Dir)
		if err != nil {
			return err
		}
		defer unlock()
	}
	folder, err := Read(o.Dir)
	if err != nil {
		return err
	}
	p, err := Prepare(o, folder)
	if err != nil {
		return err
	}
	if !o.DryRun {
		if err := Store(o, p); err != nil {
			return err
		}
	}
	if _, err := io.WriteString(o.Out, p.Report); err != nil || o.DryRun {
		return err
	}
	return Apply(o.Dir, p.Commit)
}

// Read returns a folder's files.
func Read(dir string) (plan.Files, error) {
	folder := plan.Files{}
	return folder, read(dir, "", folder)
}

// Draft plans a run without checking its files.
func Draft(r plan.Request, folder plan.Files) (*plan.Plan, error) {
	return plan.Make(r, folder, time.Now(), randomKeys())
}

// Prepare plans a run, and checks the files that it would write.
func Prepare(o Options, folder plan.Files) (*plan.Plan, error) {
	p, err := Draft(o.Request, folder)
	if err != nil || o.Frees {
		return p, err
	}
	return p, check(p, o.CheckFile, o.Warnings)
}

// Store makes a plan's writes, but not its commit.
func Store(o Options, p *plan.Plan) error {
	if err := Apply(o.Dir, p.Writes...); err != nil {
		return err
	}
	if err := makePrivate(o.Dir, p.Private); err != nil {
		fmt.Fprintf(o.Warnings, "warning: others can read the secrets, also on the machines that you copy them to: %v\n", err)
	}
	return nil
}

func randomKeys() plan.KeySource {
	return plan.KeySource{Authority: certs.NewAuthority, Secret: newSecret, Sign: certs.Sign}
}

func newSecret() ([]byte, error) { return []byte(rand.Text() + rand.Text() + "\n"), nil }

// Lock creates the folder if needed. Unlocking removes it again if the run has left it empty.
func Lock(dir string) (unlock func(), err error) {
	_, absent := os.Stat(dir)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	f, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	// Any other error is that of a file system without locks.
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); errors.Is(err, unix.EWOULDBLOCK) {
		return nil, errors.Join(fmt.Errorf("another 'chancery init' or 'chancery deploy' is using %s; wait for it", dir), f.Close())
	}
	return func() {
		if absent != nil {
			_ = unix.Rmdir(dir)
		}
		_ = f.Close()
	}, nil
}

// maxDepth is that of MACHINE/certs/FILE.
const maxDepth = 2

// read follows links, as to secrets on another volume. It skips what cannot be ours, such as .git or a package.
func read(root, dir string, into plan.Files) error {
	entries, err := os.ReadDir(filepath.Join(root, dir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), ".") || entry.Name() == "lost+found" {
			continue
		}
		name := path.Join(dir, entry.Name())
		info, err := os.Stat(filepath.Join(root, name))
		switch {
		case err != nil:
		case info.IsDir() && strings.Count(name, "/") < maxDepth:
			err = read(root, name, into)
		case plan.IsKey(name): // The operator edits those, perhaps with a Windows editor.
			var text string
			text, err = config.ReadText(filepath.Join(root, name))
			into[name] = []byte(text)
		case info.Mode().IsRegular() && info.Size() <= config.MaxFileBytes:
			into[name], err = os.ReadFile(filepath.Join(root, name))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Apply makes writes in order, each atomically.
func Apply(root string, writes ...plan.Write) error {
	for _, w := range writes {
		var err error
		if w.Remove {
			err = remove(root, w.Path)
		} else {
			err = replace(filepath.Join(root, w.Path), w.Data)
		}
		if err != nil {
			return fmt.Errorf("%w; copy nothing to the machines until the command has succeeded", err)
		}
	}
	return nil
}

// makePrivate corrects the modes of files and their folders, which git and zip do not keep, and which tar takes to the machines.
func makePrivate(root string, files []string) error {
	for _, file := range files {
		if err := os.Chmod(filepath.Join(root, file), 0o600); err != nil {
			return err
		}
		for dir := path.Dir(file); dir != "."; dir = path.Dir(dir) {
			if err := os.Chmod(filepath.Join(root, dir), 0o700); err != nil { //nolint:gosec // It is a directory.
				return err
			}
		}
	}
	return nil
}

func remove(root, name string) error {
	err := os.Remove(filepath.Join(root, name))
	for dir := path.Dir(name); dir != "."; dir = path.Dir(dir) {
		_ = unix.Rmdir(filepath.Join(root, dir)) // It fails unless the directory is empty.
	}
	return err
}

// replace is atomic and durable.
func replace(name string, data []byte) error {
	dir := filepath.Dir(name)
	// The scratch folder has a fixed name, so the next run removes the secrets that an interrupted one has left.
	scratch := filepath.Join(dir, ".chancery-init")
	if err := os.RemoveAll(scratch); err != nil {
		return err
	}
	if err := os.MkdirAll(scratch, 0o700); err != nil {
		return err
	}
	defer os.RemoveAll(scratch)
	written := filepath.Join(scratch, filepath.Base(name))
	if err := vfs.WriteSecret(written, data); err != nil {
		return err
	}
	if err := os.Rename(written, name); err != nil {
		return err
	}
	return vfs.OS{}.SyncDir(dir)
}
