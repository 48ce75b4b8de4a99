// Command dist builds the release files: a tar.gz, a deb, an rpm, two OCI images and their SBOMs per architecture, and their checksums.
//
// It is a separate module so that packaging libraries stay out of the broker's dependencies. Its output must depend only on the
// commit and the Go version, never on the time or on files of the build machine.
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

	brokerSource  = "services/cmd/chancery"
	toolboxSource = "deploy/dist/toolbox"
)

// release is what all architectures have in common.
type release struct {
	source  string // the repository's root
	work    string // a temporary directory
	version string
	time    time.Time
	// prefixed and settings are the results of commonFiles.
	prefixed, settings []file
	toolboxCommands    []string
}

// build is a release compiled for one architecture.
type build struct {
	release
	arch            string
	broker, toolbox binary
	// licenses have paths relative to the installation prefix.
	licenses []file
}

// binary is a compiled program, with the licenses of its modules.
type binary struct {
	data, licenses []byte
	info           *buildinfo.BuildInfo
}

func main() {
	source := flag.String("source", "../..", "the repository's root")
	out := flag.String("out", "../../dist", "output directory")
	epoch := flag.Int64("epoch", 0, "Unix time of the sources")
	archs := flag.String("archs", "amd64 arm64", "architectures, separated by spaces")
	only := flag.String("only", "", "write only the files with this extension, such as deb")
	flag.Parse()
	if err := run(release{source: *source, time: time.Unix(*epoch, 0).UTC()}, strings.Fields(*archs), *only, *out); err != nil {
		fmt.Fprintln(os.Stderr, "dist:", err)
		os.Exit(1) //nolint:forbidigo // This is main.
	}
}

func run(r release, archs []string, only, out string) (err error) {
	if len(archs) == 0 || slices.ContainsFunc(archs, func(a string) bool { return a != "amd64" && a != "arm64" }) {
		return fmt.Errorf("architectures %q: expected amd64, arm64 or both", archs)
	}
	version, err := os.ReadFile(filepath.Join(r.source, brokerSource, "VERSION"))
	r.version = strings.TrimSpace(string(version))
	if err != nil {
		return err
	}
	if !regexp.MustCompile(`^\d+\.\d+\.\d+(-[[:alnum:].]+)?$`).MatchString(r.version) {
		return fmt.Errorf("version %q: expected one such as 1.2.0 or 1.2.0-rc.1", r.version)
	}
	r.work, err = os.MkdirTemp("", "chancery-dist")
	if err != nil {
		return err
	}
	defer os.RemoveAll(r.work)
	if err := os.MkdirAll(out, 0o755); err != nil {
		return err
	}
	native, err := r.compile(brokerSource, runtime.GOOS, runtime.GOARCH)
	if err != nil {
		return err
	}
	r.prefixed, r.settings, err = r.commonFiles(native)
	if err != nil {
		return err
	}
	r.toolboxCommands, err = r.listToolbox()
	if err != nil {
		return err
	}
	var sums []byte
	for _, arch := range archs {
		b, err := r.build(arch)
		if err != nil {
			return err
		}
		formats := map[string]func() ([]byte, error){
			"tar.gz": b.tarball, "deb": b.deb, "rpm": b.rpm, "oci.tar": b.productionImage, "cdx.json": b.productionSBOM,
			"dev.oci.tar": b.developmentImage, "dev.cdx.json": b.developmentSBOM,
		}
		for _, extension := range slices.Sorted(maps.Keys(formats)) {
			if only != "" && extension != only {
				continue
			}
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

func (r release) listToolbox() ([]string, error) {
	native, err := r.compile(toolboxSource, runtime.GOOS, runtime.GOARCH)
	if err != nil {
		return nil, err
	}
	names, err := r.output(native)
	return strings.Fields(string(names)), err
}

func (r release) build(arch string) (build, error) {
	broker, err := r.linuxBinary(brokerSource, arch)
	if err != nil {
		return build{}, err
	}
	toolbox, err := r.linuxBinary(toolboxSource, arch)
	if err != nil {
		return build{}, err
	}
	licenses, err := r.collectLicenses(broker)
	return build{release: r, arch: arch, broker: broker, toolbox: toolbox, licenses: licenses}, err
}

func (r release) linuxBinary(source, arch string) (binary, error) {
	path, err := r.compile(source, "linux", arch)
	if err != nil {
		return binary{}, err
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return binary{}, err
	}
	info, err := buildinfo.ReadFile(path)
	if err != nil {
		return binary{}, err
	}
	licenses, err := r.moduleLicenses(source, info)
	return binary{data: data, licenses: licenses, info: info}, err
}

func (b build) name() string { return "chancery_" + b.version + "_linux_" + b.arch }

// compile builds a static binary and returns its path.
func (r release) compile(source, goos, arch string) (string, error) {
	path := filepath.Join(r.work, filepath.Base(source)+"-"+goos+"-"+arch)
	_, err := r.output("env", "CGO_ENABLED=0", "GOOS="+goos, "GOARCH="+arch,
		"go", "-C", source, "build", "-trimpath", "-ldflags=-w", "-o", path, ".")
	return path, err
}

// output runs a command in the repository's root.
func (r release) output(name string, args ...string) ([]byte, error) {
	cmd := exec.Command(name, args...)
	cmd.Dir = r.source
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", cmd, err)
	}
	return out, nil
}
