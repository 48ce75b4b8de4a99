package main

import (
	"debug/buildinfo"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// file is an entry of an archive. A path that ends in a slash is a directory.
type file struct {
	path  string
	mode  int64
	owner int
	data  []byte
	// target makes it a symbolic link.
	target string
}

func regular(path string, data []byte) file { return file{path: path, mode: 0o644, data: data} }

func symlink(path, target string) file { return file{path: path, mode: 0o777, target: target} }

// under moves files into a directory.
func under(dir string, files []file) []file {
	files = slices.Clone(files)
	for i := range files {
		files[i].path = path.Join(dir, files[i].path)
	}
	return files
}

// program is the binary with the licenses that must accompany it.
func (b build) program() []file {
	return append([]file{{path: "bin/chancery", mode: 0o755, data: b.broker.data}}, b.licenses...)
}

// commonFiles returns what is the same for all architectures: the files below the prefix, such as /usr, and those of /etc/chancery.
func (r release) commonFiles(native string) (prefixed, settings []file, err error) {
	prefixed, err = r.generateManuals(native)
	if err != nil {
		return nil, nil, err
	}
	for _, f := range []struct{ name, dir string }{
		{"chancery@.service", "lib/systemd/system"},
		{"order.conf", "lib/systemd/system/chancery@controllerd.service.d"},
		{"chancery.conf", "lib/sysusers.d"},
	} {
		files, err := readFiles(r.source, "deploy/linux/"+f.name)
		if err != nil {
			return nil, nil, err
		}
		prefixed = append(prefixed, under(f.dir, files)...)
	}
	settings, err = readFiles(r.source, "deploy/*.properties", "deploy/linux/*.properties")
	return prefixed, settings, err
}

// readFiles returns the matching files under their base names.
func readFiles(dir string, patterns ...string) ([]file, error) {
	var files []file
	for _, pattern := range patterns {
		names, err := filepath.Glob(filepath.Join(dir, pattern))
		if err != nil || len(names) == 0 {
			return nil, fmt.Errorf("no file in %s matches %s", dir, pattern)
		}
		for _, name := range names {
			data, err := os.ReadFile(name)
			if err != nil {
				return nil, err
			}
			files = append(files, regular(filepath.Base(name), data))
		}
	}
	return files, nil
}

// generateManuals gets the man pages and shell completions from a binary.
func (r release) generateManuals(binary string) ([]file, error) {
	if _, err := r.output(binary, "man", r.work); err != nil {
		return nil, err
	}
	files, err := readFiles(r.work, "*.1")
	if err != nil {
		return nil, err
	}
	for i, page := range files {
		files[i] = regular("share/man/man1/"+page.path+".gz", compress(page.data))
	}
	for _, c := range []struct{ shell, path string }{
		{"bash", "share/bash-completion/completions/chancery"},
		{"fish", "share/fish/vendor_completions.d/chancery.fish"},
		{"zsh", "share/zsh/site-functions/_chancery"},
		{"zsh", "share/zsh/vendor-completions/_chancery"}, // Debian's zsh looks here.
	} {
		script, err := r.output(binary, "completion", c.shell)
		if err != nil {
			return nil, err
		}
		files = append(files, regular(c.path, script))
	}
	return files, nil
}

// moduleLicenses returns the licenses of the modules in a binary that was compiled from a directory.
func (r release) moduleLicenses(source string, info *buildinfo.BuildInfo) ([]byte, error) {
	args := []string{"-C", source, "list", "-m", "-f", "{{.Path}} {{.Dir}}"}
	for _, dep := range info.Deps {
		args = append(args, dep.Path)
	}
	modules, err := r.output("go", args...)
	if err != nil {
		return nil, err
	}
	var texts []byte
	legal := regexp.MustCompile(`(?i)^(licen[sc]e|copying|notice)`)
	for line := range strings.Lines(string(modules)) {
		module, dir, _ := strings.Cut(strings.TrimSpace(line), " ")
		entries, err := os.ReadDir(dir)
		if err != nil {
			return nil, fmt.Errorf("license of %s: %w", module, err)
		}
		for _, e := range entries {
			if e.IsDir() || !legal.MatchString(e.Name()) {
				continue
			}
			text, err := os.ReadFile(filepath.Join(dir, e.Name()))
			if err != nil {
				return nil, err
			}
			texts = fmt.Appendf(texts, "==== %s: %s\n\n%s\n", module, e.Name(), text)
		}
	}
	return texts, nil
}

// collectLicenses returns Chancery's license and those of the broker's modules, scripts and fonts.
func (r release) collectLicenses(broker binary) ([]file, error) {
	texts := slices.Clone(broker.licenses)
	embedded, err := readFiles(r.source, "services/console/static/third_party/*.LICENSE")
	if err != nil {
		return nil, err
	}
	for _, f := range embedded {
		texts = fmt.Appendf(texts, "==== console: %s\n\n%s\n", f.path, f.data)
	}
	own, err := readFiles(r.source, "LICENSE")
	return under("share/doc/chancery", append(own, regular("THIRD-PARTY-LICENSES", texts))), err
}
