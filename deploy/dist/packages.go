package main

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/goreleaser/nfpm/v2"
	"github.com/goreleaser/nfpm/v2/deb"
	"github.com/goreleaser/nfpm/v2/files"
	"github.com/goreleaser/nfpm/v2/rpm"
)

func (b build) deb() ([]byte, error) { return b.pack(deb.Default) }
func (b build) rpm() ([]byte, error) { return b.pack(rpm.DefaultRPM) }

func (b build) pack(packager nfpm.Packager) ([]byte, error) {
	info := &nfpm.Info{
		Name: "chancery", Arch: b.arch, Version: b.packageVersion(), VersionSchema: "none", Section: "net",
		Maintainer: "The Chancery authors", Description: description, License: license, MTime: b.time, DisableGlobbing: true,
	}
	info.RPM.BuildHost = "localhost"
	script := func(name string) string { return filepath.Join(b.source, "deploy/linux", name) }
	info.Scripts = nfpm.Scripts{PostInstall: script("postinstall.sh"), PreRemove: script("preremove.sh")}
	for _, dir := range []string{"/etc/chancery", "/usr/share/doc/chancery"} {
		info.Contents = append(info.Contents, &files.Content{Destination: dir, Type: files.TypeDir})
	}
	for _, f := range slices.Concat(under("/usr", b.program()), under("/usr", b.prefixed), under("/etc/chancery", b.settings)) {
		staged := filepath.Join(b.work, "root", f.path)
		if err := errors.Join(os.MkdirAll(filepath.Dir(staged), 0o755), os.WriteFile(staged, f.data, 0o644)); err != nil {
			return nil, err
		}
		c := &files.Content{Source: staged, Destination: f.path, FileInfo: &files.ContentFileInfo{Mode: fs.FileMode(f.mode), MTime: b.time}}
		if strings.HasPrefix(f.path, "/etc/") {
			c.Type = files.TypeConfigNoReplace
		}
		info.Contents = append(info.Contents, c)
	}
	var out bytes.Buffer
	err := packager.Package(nfpm.WithDefaults(info), &out)
	return out.Bytes(), err
}

// packageVersion marks a prerelease so that dpkg and rpm sort it before the release.
func (r release) packageVersion() string { return strings.Replace(r.version, "-", "~", 1) }
