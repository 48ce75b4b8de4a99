// Command dist builds the release files: a tar.gz, a deb, an rpm, an OCI image and an SBOM per architecture, and their checksums.
//
// It is a separate module so that packaging libraries stay out of the broker's dependencies. Its output must depend only on the
// sources and the Go version, never on the time or on files of the build machine.
package main

import (
	"crypto/sha256"
	"debug/buildinfo"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"time"
)

const (
	description = "A broker for Apache Kafka's protocol, split into services"
	license     = "Apache-2.0"
)

// release is what all architectures have in common.
type release struct {
	source  string // the repository's root
	work    string // a temporary directory
	version string
	time    time.Time
	// prefixed and settings are the results of commonFiles.
	prefixed, settings []file
}

// build is a release compiled for one architecture.
type build struct {
	release
	arch   string
	binary []byte
	info   *buildinfo.BuildInfo
	// licenses have paths relative to the installation prefix.
	licenses []file
}

func main() {
	source := flag.String("source", "../..", "the repository's root")
	out := flag.String("out", "../../dist", "output directory")
	epoch := flag.Int64("epoch", 0, "Unix time of the sources")
	archs := flag.String("archs", "amd64 arm64", "architectures, separated by spaces")
	flag.Parse()
	if err := run(release{source: *source, time: time.Unix(*epoch, 0).UTC()}, strings.Fields(*archs), *out); err != nil {
		fmt.Fprintln(os.Stderr, "dist:", err)
		os.Exit(1) //nolint:forbidigo // This is main.
	}
}

func run(r release, archs []string, out string) (err error) {
	if len(archs) == 0 || slices.ContainsFunc(archs, func(a string) bool { return a != "amd64" && a != "arm64" }) {
		return fmt.Errorf("architectures %q: want amd64, arm64 or both", archs)
	}
	version, err := os.ReadFile(filepath.Join(r.source, "services/cmd/chancery/VERSION"))
	if r.version = strings.TrimSpace(string(version)); err != nil {
		return err
	}
	if !regexp.MustCompile(`^\d+\.\d+\.\d+(-[[:alnum:].]+)?$`).MatchString(r.version) {
		return fmt.Errorf("version %q: want one such as 1.2.0 or 1.2.0-rc.1", r.version)
	}
	if r.work, err = os.MkdirTemp("", "chancery-dist"); err != nil {
		return err
	}
	defer os.RemoveAll(r.work)
	if err := os.MkdirAll(out, 0o755); err != nil {
		return err
	}
	native, err := r.compile(runtime.GOOS, runtime.GOARCH)
	if err != nil {
		return err
	}
	if r.prefixed, r.settings, err = r.commonFiles(native); err != nil {
		return err
	}
	var sums []byte
	for _, arch := range archs {
		b, err := r.build(arch)
		if err != nil {
			return err
		}
		formats := map[string]func() ([]byte, error){"tar.gz": b.tarball, "deb": b.deb, "rpm": b.rpm, "oci.tar": b.image, "cdx.json": b.sbom}
		for _, extension := range slices.Sorted(maps.Keys(formats)) {
			name := b.name() + "." + extension
			data, err := formats[extension]()
			if err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			if err := os.WriteFile(filepath.Join(out, name), data, 0o644); err != nil {
				return err
			}
			sums = fmt.Appendf(sums, "%x  %s\n", sha256.Sum256(data), name)
			fmt.Println(name)
		}
	}
	return os.WriteFile(filepath.Join(out, "SHA256SUMS"), sums, 0o644)
}

func (r release) build(arch string) (build, error) {
	b := build{release: r, arch: arch}
	path, err := r.compile("linux", arch)
	if err != nil {
		return b, err
	}
	if b.binary, err = os.ReadFile(path); err != nil {
		return b, err
	}
	if b.info, err = buildinfo.ReadFile(path); err != nil {
		return b, err
	}
	b.licenses, err = r.collectLicenses(b.info)
	return b, err
}

func (b build) name() string { return "chancery_" + b.version + "_linux_" + b.arch }

// compile builds a static binary and returns its path.
func (r release) compile(goos, arch string) (string, error) {
	path := filepath.Join(r.work, "chancery-"+goos+"-"+arch)
	_, err := r.output("env", "CGO_ENABLED=0", "GOOS="+goos, "GOARCH="+arch,
		"go", "build", "-trimpath", "-buildvcs=false", "-ldflags=-w", "-o", path, "./services/cmd/chancery")
	return path, err
}

// output runs a command in the repository's root.
func (r release) output(name string, args ...string) ([]byte, error) {
	cmd := exec.Command(name, args...)
	cmd.Dir, cmd.Stderr = r.source, os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", cmd, err)
	}
	return out, nil
}
