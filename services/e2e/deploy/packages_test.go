//go:build deploy && linux

package deploy

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestChecksums(t *testing.T) {
	out := run(t, "env", "-C", repository+"/dist", "LC_ALL=C", "sha256sum", "--check", "--strict", "SHA256SUMS")
	contains(t, "sha256sum", out, ".deb: OK", ".rpm: OK", ".tar.gz: OK", ".oci.tar: OK", ".cdx.json: OK")
}

func TestSBOMMatchesAScanOfTheImage(t *testing.T) {
	t.Setenv("SYFT_CHECK_FOR_APP_UPDATE", "false")
	compareSBOM(t, "cdx.json", "oci.tar")
	compareSBOM(t, "dev.cdx.json", "dev.oci.tar")
}

func compareSBOM(t *testing.T, sbom, image string) {
	listed := strings.Fields(run(t, "syft", "convert", artifact(t, sbom), "-o", "purls"))
	scan := decode[struct {
		Artifacts []struct{ Name, Version string }
	}](t, run(t, "syft", "scan", "oci-archive:"+artifact(t, image), "-o", "json"))
	var found []string
	for _, a := range scan.Artifacts {
		if !strings.HasPrefix(a.Name, "chancery.example/") {
			found = append(found, "pkg:golang/"+a.Name+"@"+url.QueryEscape(strings.TrimPrefix(a.Version, "go")))
		}
	}
	slices.Sort(listed)
	slices.Sort(found)
	found = slices.Compact(found)
	if len(found) == 0 || !strings.EqualFold(fmt.Sprint(listed), fmt.Sprint(found)) {
		t.Errorf("the SBOM lists %v, want %v", listed, found)
	}
}

// bareRoot has only what installation scripts need: a shell, install and systemd-sysusers.
func bareRoot(t *testing.T) string {
	root := t.TempDir()
	copyProgram(t, root, "/bin/sh", "/bin/sh")
	copyProgram(t, root, "/usr/bin/install", "/usr/bin/install")
	copyProgram(t, root, "/bin/systemd-sysusers", "/usr/bin/systemd-sysusers")
	check(t, errors.Join(setHosts(root, ""), writeFile(root+"/dev/null", "", 0o666), writeFile(root+"/var/lib/dpkg/status", "", 0o644)))
	return root
}

func TestPackages(t *testing.T) {
	for _, c := range []struct{ extension, install, remove string }{
		{"deb", `dpkg --root="$0" --log="$0/dpkg.log" --install "$1"`, `dpkg --root="$0" --log="$0/dpkg.log" --purge chancery`},
		{"rpm", `rpm --root="$0" --upgrade --replacepkgs "$1"`, `rpm --root="$0" --erase chancery`},
	} {
		t.Run(c.extension, func(t *testing.T) {
			root := bareRoot(t)
			run(t, "sh", "-c", c.install, root, artifact(t, c.extension))
			contains(t, "the mode of the working directory", run(t, "stat", "-c", "%a", root+"/var/lib/chancery"), "750")
			settings := root + "/etc/chancery/all.properties"
			check(t, writeFile(settings, readFile(t, settings)+"num.partitions=2\n", 0o644))
			run(t, "sh", "-c", c.install, root, artifact(t, c.extension))
			contains(t, "edited settings after a reinstallation", readFile(t, settings), "num.partitions=2")

			checkInstallation(t, root, "/usr")

			run(t, "sh", "-c", c.remove, root)
			if _, err := os.Stat(root + "/usr/bin/chancery"); err == nil {
				t.Error("the binary is still there after removal")
			}
			contains(t, "the data after removal", run(t, "find", root+"/var/lib/chancery", "-name", roundTripTopic+"*"), roundTripTopic+"-1")
		})
	}
	t.Run("tar.gz", func(t *testing.T) {
		root := bareRoot(t)
		check(t, os.MkdirAll(root+"/usr/local", 0o755))
		run(t, "tar", "-xf", artifact(t, "tar.gz"), "-C", root+"/usr/local", "--strip-components=1")
		run(t, "cp", "-r", root+"/usr/local/share/chancery", root+"/etc")
		run(t, "chroot", root, "systemd-sysusers", "chancery.conf")
		checkInstallation(t, root, "/usr/local")
	})
}

func checkInstallation(t *testing.T, root, prefix string) {
	share := root + prefix + "/share/"
	contains(t, "the man page", run(t, "zcat", share+"man/man1/chancery.1.gz"), ".TH")
	contains(t, "bash", run(t, "bash", "-c", `. "$0" && complete -p chancery`, share+"bash-completion/completions/chancery"), "chancery")
	contains(t, "the licenses", readFile(t, share+"doc/chancery/THIRD-PARTY-LICENSES"), "google.golang.org/grpc: LICENSE")
	check(t, writeFile(root+"/usr/lib/systemd/system/sysinit.target", "[Unit]\n", 0o644))
	verify := exec.Command("systemd-analyze", "verify", "--man=no", "--root="+root, "chancery@all.service", "chancery@controllerd.service")
	if out, err := verify.CombinedOutput(); err != nil || len(out) > 0 {
		t.Errorf("%s: got %v and %s, want no complaint", verify, err, out)
	}
	checkStartOrder(t, root+prefix+"/lib/systemd/system/")
	p := startUnit(t, root, strings.ReplaceAll(readFile(t, root+prefix+"/lib/systemd/system/chancery@.service"), "%i", "all"))
	roundTrip(t, kgo.SeedBrokers("localhost:9092"))
	check(t, p.stop(patience))
}

// checkStartOrder wants nothing to wait for the readiness of a process that may never get a quorum.
func checkStartOrder(t *testing.T, units string) {
	contains(t, "the unit that the boot wants", readFile(t, units+"chancery@.service"), "\nDefaultDependencies=no\n")
	contains(t, "the controller that other units follow", readFile(t, units+"chancery@controllerd.service.d/order.conf"), "\nType=exec\n")
}

// startUnit runs a unit's command as its user, and waits for the notification that systemd would wait for.
func startUnit(t *testing.T, root, unit string) *process {
	settings := map[string]string{}
	for line := range strings.Lines(unit) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		settings[key] = value
	}
	state := "/var/lib/" + settings["StateDirectory"]
	c := container{
		Root: root, Dir: settings["WorkingDirectory"], Args: strings.Fields(settings["ExecStart"]),
		Env: []string{"NOTIFY_SOCKET=@notify"}, Mounts: map[string]string{state: root + state},
	}
	users := readFile(t, root+"/etc/passwd")
	if _, err := fmt.Sscanf(users, settings["User"]+":x:%d:%d", &c.UID, &c.GID); err != nil {
		t.Fatalf("got the users %q, want %s", users, settings["User"])
	}
	check(t, errors.Join(os.MkdirAll(root+state, 0o750), os.Chown(root+state, c.UID, c.GID)))
	socket, err := net.ListenPacket("unixgram", "@notify")
	check(t, err)
	defer socket.Close()
	p := start(t, "unit", c.command())
	p.awaitReady(t)
	message := make([]byte, 256)
	socket.SetDeadline(time.Now().Add(patience))
	n, _, err := socket.ReadFrom(message)
	check(t, err)
	contains(t, "the notification", string(message[:n]), "READY=1")
	return p
}
