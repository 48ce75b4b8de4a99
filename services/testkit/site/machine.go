package site

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"chancery.example/chancery.git/services/base/shell"
	"chancery.example/chancery.git/services/testkit"
)

// sudoer is a user of every machine who is not root.
const sudoer = "engineer"

// machine is a container with the programs of this system, its own /etc and an empty /var.
type machine struct {
	name, ip, host string
	process        *Process
}

// prepareRoot runs in the operator's directory, with the machine's name as $0.
const prepareRoot = `
mkdir -p $0/rootfs $0/usr $0/usr-work $0/etc $0/etc-work
cd $0/rootfs
mkdir -p usr etc root/.ssh home/engineer/.ssh var/lib/dpkg var/lib/haproxy/dev var/log/journal var/tmp
mount -t overlay overlay -o lowerdir=/usr,upperdir=$PWD/../usr,workdir=$PWD/../usr-work usr
mount -t overlay overlay -o lowerdir=/etc,upperdir=$PWD/../etc,workdir=$PWD/../etc-work etc
for link in bin sbin lib lib64; do ln -s usr/$link $link; done
touch var/lib/dpkg/status
rm -rf etc/systemd/system/* etc/machine-id etc/ssh/ssh_host_* etc/ssh/sshd_config.d/* etc/chancery etc/hosts usr/local/bin/chancery
for unit in dbus.service dbus.socket getty.target systemd-logind.service timers.target; do ln -s /dev/null etc/systemd/system/$unit; done
cp ../../hosts etc/hosts
systemd-machine-id-setup --root=. 2>/dev/null
ssh-keygen -q -t ed25519 -N '' -f etc/ssh/ssh_host_ed25519_key
printf 'UsePAM no\nKexAlgorithms curve25519-sha256\n' >etc/ssh/sshd_config.d/test.conf
echo 'engineer:*:4242:100::/home/engineer:/bin/sh' >>etc/passwd
echo 'engineer ALL=(ALL) NOPASSWD: ALL' >etc/sudoers.d/engineer
echo 'Defaults !pam_acct_mgmt, !fqdn' >>etc/sudoers.d/engineer
sed -i 's/^root:[^:]*/root:*/' etc/shadow
echo 'echo Welcome' >root/.bashrc
cp ../../key.pub root/.ssh/authorized_keys
cp ../../key.pub home/engineer/.ssh/authorized_keys
chown -R 4242 home/engineer
systemctl --quiet --root=. enable ssh.service
`

// AddMachine boots a new machine, whose host key the operator accepts.
func (s *Site) AddMachine(host string) {
	m := &machine{name: fmt.Sprint("m", len(s.made)+1), ip: cmp.Or(s.Balancers[host], host), host: host}
	s.machines[host] = m
	s.made = append(s.made, m)
	s.Run("sh -ec " + shell.Word(prepareRoot) + " " + m.name)
	s.Cleanup(func() { s.Run(fmt.Sprintf("umount -l %[1]s/rootfs/usr %[1]s/rootfs/etc", m.name)) })
	if s.Balancers[host] != "" { // as its package leaves it
		s.Run("systemctl --quiet --root=" + m.name + "/rootfs enable haproxy.service")
	}
	in := "ip -n " + m.name + " "
	s.Run("ip netns add "+m.name, fmt.Sprintf("ip link add %[1]s type veth peer name eth0 netns %[1]s", m.name), "ip link set "+m.name+" master site up",
		in+"link set lo up", in+"link set eth0 address 02:00:00:00:00:"+fmt.Sprintf("%02s", m.ip[len("10.0.0."):]), in+"address add "+m.ip+"/24 dev eth0", in+"link set eth0 up")
	s.Run("ssh-keygen -q -f known_hosts -R "+host+" 2>/dev/null || :", fmt.Sprintf("echo %s $(cat %s/rootfs/etc/ssh/ssh_host_ed25519_key.pub) >>known_hosts", host, m.name))
	s.Boot(host)
}

// Boot returns when a machine that was off answers ssh.
func (s *Site) Boot(host string) {
	m := s.machines[host]
	groups := s.controlGroups(m.name + "-" + strconv.Itoa(os.Getpid()) + "-" + s.Run("printf %s $(date +%N)"))
	var enter strings.Builder
	for _, group := range groups {
		fmt.Fprintf(&enter, "mkdir %[1]s; echo $$ >%[1]s/cgroup.procs; ", group)
	}
	s.Cleanup(func() {
		for _, group := range groups { // The kernel may have let systemd remove it.
			s.Await(fmt.Sprintf("[ ! -e %[1]s ] || find %[1]s -depth -type d -exec rmdir {} +", group), "")
		}
	})
	m.process = s.Background(m.name, enter.String()+"SYSTEMD_NSPAWN_LOCK=0 SYSTEMD_SECCOMP=0 exec systemd-nspawn --quiet --boot --register=no --keep-unit --console=passive "+
		fmt.Sprintf("--resolv-conf=off --timezone=off --link-journal=no --machine=%[1]s --directory=%[1]s/rootfs --network-namespace-path=/run/netns/%[1]s", m.name))
	s.Cleanup(m.cutPower)
	s.Await(fmt.Sprintf("ssh -o ConnectTimeout=2 %s true || { cat %s.log; false; }", m.host, m.name), "")
}

// controlGroups returns new ones below the test's own, in the hierarchies that systemd uses. Each systemd needs its own.
func (s *Site) controlGroups(name string) (groups []string) {
	own, err := os.ReadFile("/proc/self/cgroup")
	testkit.Must(s, err)
	mounts := map[string]string{"": "/sys/fs/cgroup"}
	if _, err := os.Stat("/sys/fs/cgroup/systemd"); err == nil {
		mounts = map[string]string{"": "/sys/fs/cgroup/unified", "name=systemd": "/sys/fs/cgroup/systemd"}
	}
	for line := range strings.Lines(string(own)) {
		if fields := strings.SplitN(strings.TrimSpace(line), ":", 3); mounts[fields[1]] != "" {
			groups = append(groups, mounts[fields[1]]+fields[2]+"/chancery-"+name)
		}
	}
	return groups
}

// CutPower switches a machine off, which keeps its disks.
func (s *Site) CutPower(host string) { s.machines[host].cutPower() }

// cutPower ends a machine's first process, and with it all the others.
func (m *machine) cutPower() {
	if m.process.HasEnded() {
		return
	}
	pid := m.process.Cmd.Process.Pid
	children, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", pid))
	for child := range strings.FieldsSeq(string(children)) {
		first, _ := strconv.Atoi(child)
		_ = syscall.Kill(first, syscall.SIGKILL) // It may just have ended.
	}
	m.process.KillGroup()
}

// Destroy pulls the cable first, so that nobody gets a reset.
func (s *Site) Destroy(host string) {
	m := s.machines[host]
	s.Run("ip link delete " + m.name)
	m.cutPower()
	delete(s.machines, host)
}

// Reboot lets the services stop in good order.
func (s *Site) Reboot(host string) {
	m := s.machines[host]
	_, _ = s.Try(s.On(host, "systemctl poweroff")) // It may end the connection.
	<-m.process.Done
	s.Boot(host)
}

// On returns the operator's line that runs a command on a machine.
func (s *Site) On(host, command string) string {
	return "ssh -l root " + host + " " + shell.Word(command) + " | sed 1d" // without the greeting
}

// Hosts returns the machines that exist.
func (s *Site) Hosts() []string { return slices.Sorted(maps.Keys(s.machines)) }

// Root is where the operator's shell finds a machine's files.
func (s *Site) Root(host string) string { return s.machines[host].name + "/rootfs" }

// SaveJournals writes what the services have logged on each machine to a directory.
func (s *Site) SaveJournals(dir string) {
	for _, m := range s.made {
		s.Run(fmt.Sprintf("journalctl -q -D %[1]s/rootfs/var/log/journal -o with-unit >%[2]s/%[3]s-%[1]s.log", m.name, shell.Word(dir), m.host))
	}
}
