package deploy

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/operations/clusterdir/plan"
)

// take carries a step out, and returns when the next may begin.
func (r *run) take(ctx context.Context, s plan.Step) error {
	return [...]func(context.Context, plan.Step) error{
		plan.Check: r.check, plan.Backup: r.backup, plan.Copy: r.copy, plan.Install: r.install, plan.PreviewRestore: r.previewRestore,
		plan.Free: r.free, plan.Mark: r.mark, plan.Own: r.own, plan.Discard: r.discard, plan.GiveUp: r.giveUp,
		plan.Start: r.start, plan.Enable: r.enable, plan.Await: r.awaitOthers, plan.Restart: r.restart, plan.Remove: r.remove, plan.Verify: r.verify,
		plan.Join: r.join, plan.RemoveVoter: r.removeVoter,
		plan.Switch: r.switchProtocol, plan.Reload: r.reload, plan.Spread: r.spread,
		plan.Drain: r.drain, plan.Undrain: r.undrain, plan.Unregister: r.unregister, plan.Elect: r.elect,
	}[s.Kind](ctx, s)
}

// change runs one script on a machine, and drops its answer.
func (r *run) change(ctx context.Context, host, script string, input io.Reader, args ...string) error {
	_, err := r.askInTurn(ctx, host, []string{script}, input, args...)
	return err
}

// check has each machine try its new files in a scratch directory, before any is installed. The judge is the binary that will run with
// them, so with a package this step also uploads that.
func (r *run) check(ctx context.Context, s plan.Step) error {
	return forEach(s.Hosts, func(host string) error {
		judge := "chancery"
		if r.pkg != nil {
			judge = workDir + "/chancery"
			if _, err := r.askInTurn(ctx, host, []string{"unpack", "upload"}, r.pkg.reader(), r.pkg.format, r.Package.Sum); err != nil {
				return err
			}
		}
		files := filesOf(host, s.Files)
		args := []string{judge}
		for name, data := range files {
			if service := r.plan.Processes[host+"/"+name]; service != "" {
				files[name] = plan.Relocate(data, workDir+"/check")
				args = append(args, service)
			}
		}
		archive, err := pack(files)
		if err != nil {
			return err
		}
		return r.change(ctx, host, "check", archive, args...)
	})
}

func (r *run) copy(ctx context.Context, s plan.Step) error {
	return forEach(s.Hosts, func(host string) error {
		archive, err := pack(filesOf(host, s.Files))
		if err != nil {
			return err
		}
		return r.change(ctx, host, "copy", archive)
	})
}

func (r *run) mark(ctx context.Context, s plan.Step) error {
	text, _ := json.Marshal(s.Generation) // It has only strings and a number.
	return forEach(s.Hosts, func(host string) error { return r.change(ctx, host, "mark", nil, generationMark, string(text)) })
}

func (r *run) own(ctx context.Context, s plan.Step) error {
	return forEach(s.Hosts, func(host string) error { return r.change(ctx, host, "own", nil, s.Paths[host]...) })
}

func (r *run) discard(ctx context.Context, s plan.Step) error {
	return forEach(s.Hosts, func(host string) error { return r.change(ctx, host, "discard", nil, s.Paths[host]...) })
}

func (r *run) install(ctx context.Context, s plan.Step) error {
	return forEach(s.Hosts, func(host string) error { return r.change(ctx, host, "install", nil, r.pkg.format, r.Package.Sum) })
}

// previewRestore has no limit of time, because it reads the whole point. It changes nothing, so it does not check the machine's lock.
func (r *run) previewRestore(ctx context.Context, s plan.Step) error {
	if err := r.ssh.run(ctx, s.Hosts[0], []string{"exec"}, nil, r.Out, strings.Fields(plan.PreviewRestoreCommand)...); err != nil {
		return fmt.Errorf("%s: %w", s.Hosts[0], err)
	}
	return nil
}

// filesOf returns a machine's files by their names there.
func filesOf(host string, all plan.Files) plan.Files {
	files := plan.Files{}
	for path, data := range all {
		if name, isThere := strings.CutPrefix(path, host+"/"); isThere {
			files[name] = data
		}
	}
	return files
}

// compress is used for gzip's end mark, and not to save bytes. By that mark a script tells its whole input from a part that a killed
// run has left.
func compress(data []byte) (io.Reader, error) {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	_, err := w.Write(data)
	return &out, errors.Join(err, w.Close())
}

func pack(files plan.Files) (io.Reader, error) {
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if err := w.WriteHeader(&tar.Header{Name: name, Mode: 0o600, Size: int64(len(files[name]))}); err != nil {
			return nil, fmt.Errorf("pack %s: %w", name, err)
		}
		if _, err := w.Write(files[name]); err != nil {
			return nil, err
		}
	}
	if err := w.Close(); err != nil {
		return nil, err
	}
	return compress(archive.Bytes())
}

// onEachMachine runs a script with the units of each machine as its last arguments.
func (r *run) onEachMachine(ctx context.Context, processes []plan.Process, script string, args ...string) error {
	byHost := lists.Group(processes, func(p plan.Process) string { return p.Host })
	return forEach(slices.Sorted(maps.Keys(byHost)), func(host string) error {
		return r.change(ctx, host, script, nil, slices.Concat(args, plan.UnitsOf(byHost[host]))...)
	})
}
