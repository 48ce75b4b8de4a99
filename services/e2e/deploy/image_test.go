//go:build deploy && linux

package deploy

import (
	"context"
	"crypto/x509"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit/wait"
)

// artifact returns the output of "make dist" for this machine.
func artifact(t *testing.T, extension string) string {
	t.Helper()
	paths, _ := filepath.Glob(repository + "/dist/chancery_*_linux_" + runtime.GOARCH + "." + extension)
	if len(paths) != 1 {
		t.Fatalf("got %q, want one .%s file: run make dist", paths, extension)
	}
	return paths[0]
}

// image is an unpacked image; its container runs the entry point without arguments.
type image struct {
	container
	defaultArgs, healthCheck []string
}

// pullImage pushes the OCI layout to a registry and unpacks it from there.
func pullImage(t *testing.T, extension string) image {
	t.Helper()
	const registry, name = "127.0.0.1:5000", "127.0.0.1:5000/chancery"
	defer start(t, "registry", exec.Command("crane", "registry", "serve", "--address", registry)).kill()
	wait.Until(t, "the registry", func() error { _, err := get(http.DefaultClient, "http://"+registry+"/v2/"); return err })
	layout := t.TempDir()
	root := t.TempDir()
	run(t, "tar", "-xf", artifact(t, extension), "-C", layout)
	run(t, "crane", "push", "--index", layout, name+"-layout")
	run(t, "crane", "push", artifact(t, extension), name)
	run(t, "crane", "export", name, layout+"/root.tar")
	run(t, "tar", "-xf", layout+"/root.tar", "-C", root)
	check(t, setHosts(root, ""))
	config := decode[struct {
		Config struct {
			User, WorkingDir     string
			Entrypoint, Cmd, Env []string
			Healthcheck          struct{ Test []string }
		}
	}](t, run(t, "crane", "config", name)).Config
	c := container{Root: root, Dir: config.WorkingDir, Args: slices.Clip(config.Entrypoint), Env: slices.Clip(config.Env)}
	if _, err := fmt.Sscanf(config.User, "%d:%d", &c.UID, &c.GID); err != nil || c.UID == 0 {
		t.Fatalf("the image's user is %q, want numeric ids other than root's", config.User)
	}
	return image{c, config.Cmd, config.Healthcheck.Test[1:]}
}

// newVolume copies a directory of the image with its owner, as Docker does for a new volume.
func (i image) newVolume(t *testing.T, path string) string {
	dir := t.TempDir() + "/volume"
	run(t, "cp", "-a", i.Root+path, dir)
	return dir
}

func TestImage(t *testing.T) {
	run(t, "crane", "validate", "--tarball", artifact(t, "oci.tar"))
	for _, file := range []string{"index.json", "manifest.json"} {
		contains(t, file, run(t, "tar", "-xOf", artifact(t, "oci.tar"), file), strconv.Quote(defaultImage(t)), `"localhost/chancery:latest"`)
	}
	i := pullImage(t, "oci.tar")
	if !x509.NewCertPool().AppendCertsFromPEM([]byte(readFile(t, i.Root+"/etc/ssl/certs/ca-certificates.crt"))) {
		t.Error("the image has no CA certificates")
	}
	if programs := run(t, "find", i.Root, "!", "-type", "d", "-perm", "/111", "-printf", "%P "); programs != "usr/bin/chancery " {
		t.Errorf("the image has the programs %s, want only chancery", programs)
	}
	i.Args = append(i.Args, i.defaultArgs...)
	// OpenShift runs an image under a user id of its choice, with group 0.
	for _, ids := range [][2]int{{i.UID, i.GID}, {1000620000, 0}} {
		i.UID, i.GID, i.Mounts = ids[0], ids[1], map[string]string{i.Dir: i.newVolume(t, i.Dir), "/dev/shm": i.newVolume(t, "/tmp")}
		p := start(t, fmt.Sprint("all-as-", i.UID), i.command())
		p.awaitReady(t)
		roundTrip(t, kgo.SeedBrokers("localhost:9092"))
		i.run(t, i.healthCheck...)
		check(t, p.stop(patience))
		contains(t, "the health check after the stop", fmt.Sprint(i.try(i.healthCheck...)), "not ready")
	}
}

// TestCompose runs the services as Compose resolves them, each on its own loopback address.
func TestCompose(t *testing.T) {
	services := decode[struct {
		Services map[string]struct {
			Image       string
			Command     []string
			Healthcheck struct{ Test []string }
			Volumes     []struct{ Target string }
			Ports       []struct {
				Target    int
				Published string
			}
		}
	}](t, run(t, "docker-compose", "-f", repository+"/deploy/compose.yaml", "config", "--format=json")).Services
	i := pullImage(t, "oci.tar")
	hosts := ""
	published := map[string]string{}
	for n, name := range slices.Sorted(maps.Keys(services)) {
		ip := fmt.Sprint("127.78.0.", n+1)
		hosts += ip + " " + name + "\n"
		for _, port := range services[name].Ports {
			published["localhost:"+port.Published] = fmt.Sprint(ip, ":", port.Target)
		}
	}
	check(t, setHosts(i.Root, hosts))
	processes := map[string]*process{}
	containers := map[string]container{}
	for name, s := range services {
		contains(t, "the archive's tags", run(t, "tar", "-xOf", artifact(t, "oci.tar"), "manifest.json"), strconv.Quote(s.Image))
		c := i.container
		c.Args = append(c.Args, s.Command...)
		c.Mounts = map[string]string{"/dev/shm": i.newVolume(t, "/tmp")}
		for _, v := range s.Volumes {
			c.Mounts[v.Target] = i.newVolume(t, v.Target)
		}
		containers[name] = c
		processes[name] = start(t, name, c.command())
	}
	for name, p := range processes {
		p.awaitReady(t)
		i.awaitHealthy(t, containers[name])
	}
	roundTrip(t, kgo.SeedBrokers("localhost:9092"), kgo.Dialer(func(_ context.Context, network, address string) (net.Conn, error) {
		return net.Dial(network, published[address])
	}))
	contains(t, "the brokers", i.run(t, "chancery", "nodes", "list", "--output=json", "--bootstrap-server=gateway:9092"), "19201", "19202", "19203")
	contains(t, "the health check", i.run(t, services["gateway"].Healthcheck.Test[1:]...), roundTripTopic)
	if log := processes["gateway"].tail(); strings.Contains(log, "cannot reach") {
		t.Errorf("want no warning about advertised.listeners, got %s", log)
	}
	for _, name := range []string{"gateway", "coordinator", "storage-1", "storage-2", "storage-3", "controller"} {
		check(t, processes[name].stop(patience))
	}
}
