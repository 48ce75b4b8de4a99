//go:build deploy && linux

package deploy

import (
	"context"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"chancery.example/chancery.git/services/testkit/wait"
)

var guestDir = flag.String("guest", "", "the `directory` that testdata/guest/build has filled")

// testdata/guest has these addresses too. The guest's only link ends in the tests' network namespace, from which nothing leads further.
const (
	hostIP   = "192.0.2.1"
	guestIP  = "192.0.2.2"
	podRange = "10.244.0.0/24"
)

const (
	guestVolumes  = 8 // None is reused, and each tiering pod takes one.
	guestPatience = 10 * time.Minute
)

// startGuest boots a node with a real kubelet, containerd and kube-proxy, and the image of "make dist". Emulation is slow,
// so CoreDNS runs outside, like the control plane.
func startGuest(t *testing.T, c *controlPlane) {
	run(t, "ip", "tuntap", "add", "guest", "mode", "tap")
	t.Cleanup(func() { run(t, "ip", "link", "delete", "guest") })
	run(t, "ip", "address", "add", hostIP+"/24", "dev", "guest")
	run(t, "ip", "link", "set", "guest", "up")
	run(t, "ip", "route", "add", serviceRange, "via", guestIP)
	run(t, "ip", "route", "add", podRange, "via", guestIP)
	startDNS(t)

	files := t.TempDir()
	kubeconfig := run(t, "kubectl", "config", "view", "--flatten")
	check(t, writeFile(files+"/kubeconfig", strings.ReplaceAll(kubeconfig, "127.0.0.1", hostIP), 0o600))
	addLocalVolumes(t, c, files)
	archive := t.TempDir() + "/files.tar"
	run(t, "tar", "-cf", archive, "-C", files, "kubeconfig", "volumes")

	// With -icount, each instruction takes a nanosecond on the guest's clock, however slow or busy this machine is. So the probes and
	// the services keep their real timeouts. Fixed addresses let qemu reuse its translations of a program.
	const kernelOptions = "root=/dev/nvme0n1 rootwait rw init=/init console=ttyS0 quiet panic=-1 mitigations=off tsc=reliable norandmaps"
	// The kernel has NVMe built in, so it needs no initial RAM disk.
	qemu := start(t, "guest", exec.Command("qemu-system-x86_64", "-accel", "tcg", "-icount", "shift=0", "-smp", "1", "-m", "4G",
		"-nodefaults", "-no-reboot", "-display", "none", "-serial", "stdio", "-snapshot",
		"-kernel", *guestDir+"/kernel", "-append", kernelOptions,
		"-drive", "if=none,id=root,format=raw,file="+*guestDir+"/root.ext4", "-device", "nvme,drive=root,serial=root",
		"-drive", "if=virtio,format=raw,file="+archive,
		"-drive", "if=virtio,format=raw,file="+artifact(t, "oci.tar"),
		"-nic", "tap,ifname=guest,script=no,downscript=no,model=virtio-net-pci"))
	awaitNode(t, c, qemu)
}

func awaitNode(t *testing.T, c *controlPlane, qemu *process) {
	ctx, cancel := context.WithTimeout(t.Context(), guestPatience)
	defer cancel()
	wait.Within(ctx, t, "the guest's kubelet", func() (bool, error) {
		select {
		case <-qemu.exited:
			t.Fatalf("the guest has stopped: %s", qemu.cmd.ProcessState)
		default:
		}
		err := c.call("GET", "/api/v1/nodes/guest", nil, nil)
		return err == nil, err
	})
	patiently(t, "kubectl", "wait", "--for=condition=Ready", "node/guest")
	t.Log(run(t, "kubectl", "get", "nodes", "--output=wide"))
}

// addLocalVolumes offers directories that only root may write to, so a pod can use one only through its fsGroup.
func addLocalVolumes(t *testing.T, c *controlPlane, root string) {
	onGuest := object{"matchExpressions": []object{{"key": "kubernetes.io/hostname", "operator": "In", "values": []string{"guest"}}}}
	for i := range guestVolumes {
		name := fmt.Sprint("local-", i)
		path := "/volumes/" + name
		check(t, os.MkdirAll(root+path+"/lost+found", 0o700))
		check(t, c.call("POST", "/api/v1/persistentvolumes", object{"metadata": object{"name": name}, "spec": object{
			"capacity":     object{"storage": "1Ti"},
			"accessModes":  []string{"ReadWriteOnce"},
			"local":        object{"path": path},
			"nodeAffinity": object{"required": object{"nodeSelectorTerms": []object{onGuest}}},
		}}, nil))
	}
}

// startDNS caches answers for as long as kubeadm's CoreDNS does.
func startDNS(t *testing.T) {
	config := t.TempDir() + "/Corefile"
	check(t, writeFile(config, fmt.Sprintf(`cluster.local {
	bind %s
	kubernetes {
		kubeconfig %s test
		ttl 30
	}
	cache 30
}
`, hostIP, os.Getenv("KUBECONFIG")), 0o600))
	start(t, "coredns", exec.Command("coredns", "-conf", config))
}

// serviceDialer reaches Services as a pod does, through CoreDNS and kube-proxy's rules.
func serviceDialer() *net.Dialer {
	dialDNS := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, hostIP+":53")
	}
	return &net.Dialer{Timeout: time.Minute, Resolver: &net.Resolver{PreferGo: true, Dial: dialDNS}}
}

// patiently runs a command of helm or kubectl that waits for the guest.
func patiently(t *testing.T, name string, args ...string) {
	t.Helper()
	began := time.Now()
	run(t, name, append(args, "--timeout="+guestPatience.String())...)
	t.Logf("%s %s took %s", name, strings.Join(args, " "), time.Since(began).Round(time.Second))
}
