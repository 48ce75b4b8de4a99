//go:build machines && linux

package machines

import (
	"fmt"
	"os"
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
	process        *process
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

// addMachine boots a new machine, whose host key the operator accepts.
func (s *site) addMachine(host string) {
	s.made++
	m := &machine{name: fmt.Sprint("m", s.made), ip: strings.Replace(host, balancerHost, balancerIP, 1), host: host}
	s.machines[host] = m
	s.run("sh -ec " + shell.Word(prepareRoot) + " " + m.name)
	s.Cleanup(func() { s.run(fmt.Sprintf("umount -l %[1]s/rootfs/usr %[1]s/rootfs/etc", m.name)) })
	if host == balancerHost { // as its package leaves it
		s.run("systemctl --quiet --root=" + m.name + "/rootfs enable haproxy.service")
	}
	in := "ip -n " + m.name + " "
	s.run("ip netns add "+m.name, fmt.Sprintf("ip link add %[1]s type veth peer name eth0 netns %[1]s", m.name), "ip link set "+m.name+" master site up",
		in+"link set lo up", in+"link set eth0 address 02:00:00:00:00:"+fmt.Sprintf("%02s", m.ip[len("10.0.0."):]), in+"address add "+m.ip+"/24 dev eth0", in+"link set eth0 up")
	s.run("ssh-keygen -q -f known_hosts -R "+host+" 2>/dev/null || :", fmt.Sprintf("echo %s $(cat %s/rootfs/etc/ssh/ssh_host_ed25519_key.pub) >>known_hosts", host, m.name))
	s.boot(m)
}

func (s *site) boot(m *machine) {
	groups := s.controlGroups(m.name + "-" + strconv.Itoa(os.Getpid()) + "-" + s.run("printf %s $(date +%N)"))
	var enter strings.Builder
	for _, group := range groups {
		fmt.Fprintf(&enter, "mkdir %[1]s; echo $$ >%[1]s/cgroup.procs; ", group)
	}
	s.Cleanup(func() {
		for _, group := range groups { // The kernel may have let systemd remove it.
			s.await(fmt.Sprintf("[ ! -e %[1]s ] || find %[1]s -depth -type d -exec rmdir {} +", group), "")
		}
	})
	m.process = s.background(m.name, enter.String()+"SYSTEMD_NSPAWN_LOCK=0 SYSTEMD_SECCOMP=0 exec systemd-nspawn --quiet --boot --register=no --keep-unit --console=passive "+
		fmt.Sprintf("--resolv-conf=off --timezone=off --link-journal=no --machine=%[1]s --directory=%[1]s/rootfs --network-namespace-path=/run/netns/%[1]s", m.name))
	s.Cleanup(func() { s.cutPower(m) })
	s.await(fmt.Sprintf("ssh -o ConnectTimeout=2 %s true || { cat %s.log; false; }", m.host, m.name), "")
}

// controlGroups returns new ones below the test's own, in the hierarchies that systemd uses. Each systemd needs its own.
func (s *site) controlGroups(name string) (groups []string) {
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

// cutPower ends a machine's first process, and with it all the others.
func (s *site) cutPower(m *machine) {
	if m.process.hasEnded() {
		return
	}
	pid := m.process.cmd.Process.Pid
	children, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", pid))
	for child := range strings.FieldsSeq(string(children)) {
		first, _ := strconv.Atoi(child)
		_ = syscall.Kill(first, syscall.SIGKILL) // It may just have ended.
	}
	m.process.killGroup()
}

// destroy pulls the cable first, so that nobody gets a reset.
func (s *site) destroy(host string) {
	m := s.machines[host]
	s.run("ip link delete " + m.name)
	s.cutPower(m)
	delete(s.machines, host)
}

func (s *site) reboot(host string) {
	m := s.machines[host]
	_, _ = s.try(s.on(host, "systemctl poweroff")) // It may end the connection.
	<-m.process.done
	s.boot(m)
}

// on returns the operator's line that runs a command on a machine.
func (s *site) on(host, command string) string {
	return "ssh -l root " + host + " " + shell.Word(command) + " | sed 1d" // without the greeting
}

// etc is where the operator's shell finds a machine's settings.
func (s *site) etc(host string) string { return s.machines[host].name + "/rootfs/etc/chancery" }
