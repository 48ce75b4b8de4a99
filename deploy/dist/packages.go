package main

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/goreleaser/nfpm/v2"
	"github.com/goreleaser/nfpm/v2/deb"
	"github.com/goreleaser/nfpm/v2/files"
	"github.com/goreleaser/nfpm/v2/rpm"
)

func (b build) deb() ([]byte, error) { return b.pack(deb.Default) }
func (b build) rpm() ([]byte, error) { return b.pack(rpm.DefaultRPM) }

func (b build) pack(packager nfpm.Packager) ([]byte, error) {
	prefixed, settings, err := b.installation()
	if err != nil {
		return nil, err
	}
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
	for _, f := range append(under("/usr", prefixed), under("/etc/chancery", settings)...) {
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
	err = packager.Package(nfpm.WithDefaults(info), &out)
	return out.Bytes(), err
}

// packageVersion converts the output of git describe to a version that dpkg and rpm sort in commit order.
func (r release) packageVersion() string {
	m := regexp.MustCompile(`^v?(\d+\.\d+\.\d+)(?:-(.+?))??(?:-(\d+-g[0-9a-f]+(?:-dirty)?|dirty))?$`).FindStringSubmatch(r.version)
	if m == nil {
		return "0.0.0+" + r.time.Format("20060102150405.") + strings.ReplaceAll(r.version, "-", ".")
	}
	version, prerelease, sinceTag := m[1], m[2], m[3]
	if prerelease != "" {
		version += "~" + prerelease
	}
	if sinceTag != "" {
		version += "+" + sinceTag
	}
	return strings.ReplaceAll(version, "-", ".")
}
