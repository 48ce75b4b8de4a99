//go:build machines && linux

package machines

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/site"
	"chancery.example/chancery.git/services/testkit/wait"
)

const (
	deployPage  = "docs/production/deploy.md"
	jobsPage    = "docs/production/jobs.md"
	upgradePage = "docs/production/upgrade.md"

	preview  = "chancery deploy --dir cluster"
	execute  = preview + " --execute"
	allMatch = "The machines match"
)

// life is a cluster with its applications.
type life struct {
	*site.Site
	applications *applications
	random       *rand.Rand
}

func TestAClustersLife(t *testing.T) {
	drawn := rand.Uint64()
	chosen := cmp.Or(*seed, drawn)
	t.Logf("SEED=%d", chosen)
	l := &life{Site: newSite(t), random: rand.New(rand.NewPCG(chosen, 0))}
	for _, host := range []string{"10.0.0.1", "10.0.0.2", "10.0.0.3", balancerHost} {
		l.AddMachine(host)
	}
	for _, job := range []struct {
		name    string
		do      func()
		isShort bool
	}{
		{"the first start", l.startWithTheLastRelease, true},
		{"an upgrade", l.upgrade, true},
		{"mistakes", l.makeMistakes, true},
		{"a joined machine", l.joinMachine, true},
		{"a dead machine, at another address", l.replaceElsewhere, false},
		{"a setting", l.changeSettings, false},
		{"disks", l.changeDisks, false},
		{"a machine more and less", l.addAndRemoveMachine, false},
		{"a gateway less and more", l.removeAndAddGateway, false},
		{"a moved controller", l.moveController, false},
		{"a dead machine, at its address", l.replaceInPlace, false},
		{"a reboot", l.rebootMachine, false},
		{"the PROXY protocol", l.switchProtocol, false},
		{"a rollback", l.rollBack, false},
		{"a restart", func() { l.job("Restart everything") }, false},
		{"a lost folder", l.adopt, false},
	} {
		if job.isShort || !testing.Short() {
			began := time.Now()
			job.do()
			l.Want(l.Run(preview), allMatch, `!(?m)^ ?\d+\. `)
			l.applications.awaitExact()
			t.Logf("%s: %s", job.name, time.Since(began).Round(time.Second))
		}
	}
	if !testing.Short() {
		l.changeCAAndOutliveIt()
	}
}

func (l *life) manual(page, heading string) []string { return testkit.ManualCommands(l, page, heading) }

func (l *life) edit(script string) {
	l.Helper()
	before := l.Read("cluster/cluster.yaml")
	l.Run("sed -i -E '" + script + "' cluster/cluster.yaml")
	if l.Read("cluster/cluster.yaml") == before {
		l.Fatalf("%s has not changed %s", script, before)
	}
}

// etc is where the operator's shell finds a machine's settings.
func (l *life) etc(host string) string { return l.Root(host) + "/etc/chancery" }

func (l *life) set(line string) { l.edit(`/^settings:/a\  ` + line) }

func (l *life) job(heading string) string {
	l.Helper()
	return l.despiteKills(l.manual(jobsPage, heading)[0])
}

var stepLine = regexp.MustCompile(`(?m)^\[(\d+)/(\d+)\] `)

// despiteKills runs a command that is killed twice on its way, and returns the output of all runs. One kill also ends its ssh, and the
// other leaves that running.
func (l *life) despiteKills(line string) (all string) {
	l.Helper()
	for _, withSSH := range []bool{true, false} {
		p := l.Background("deploy", "exec "+line)
		share := l.random.Float64()
		delay := time.Duration(l.random.Int64N(int64(2 * time.Second)))
		hasReachedItsStep := func() bool {
			steps := stepLine.FindAllStringSubmatch(l.Read(p.Log), -1)
			if len(steps) == 0 {
				return false
			}
			total, _ := strconv.Atoi(steps[0][2])
			return len(steps) > int(share*float64(total))
		}
		for shown := ""; !p.HasEnded() && !hasReachedItsStep(); shown = l.Read(p.Log) {
			wait.For(l, "deploy to go on", func() bool { return p.HasEnded() || l.Read(p.Log) != shown })
		}
		select {
		case <-p.Done:
			if p.Err != nil {
				l.Fatalf("%s: %v\n%s%s", line, p.Err, all, l.Read(p.Log))
			}
		case <-time.After(delay):
		}
		if !withSSH {
			_ = p.Cmd.Process.Kill() // It may have ended.
			<-p.Done
		}
		p.KillGroup()
		all += l.Read(p.Log) + "(killed)\n"
	}
	out, err := l.Try(line)
	all += out
	if err != nil {
		l.Fatalf("%s%v", strings.TrimSuffix(all, out), err)
	}
	l.Log(strings.Join(regexp.MustCompile(`(?m)^(\[.*|\(killed.*| +(warning|waiting).*)`).FindAllString(all, -1), "\n"))
	l.Want(all, "!"+strings.TrimSpace(l.Read("cluster/secrets/admin.password")), "!"+storeKey)
	return all
}

// startWithTheLastRelease follows the guide.
func (l *life) startWithTheLastRelease() {
	l.Run(strings.Join([]string{
		l.manual(deployPage, "1. Write the files")[0] + " --endpoint http://" + storeAddress, "rsm.config.access.key=" + storeKey, "rsm.config.secret.key=" + storeKey,
		"shutdown.delay.ms=6000", "offsets.topic.num.partitions=6", "transaction.state.log.num.partitions=6", "rlmm.config.remote.log.metadata.topic.num.partitions=6",
	}, " --set "))
	l.edit("/^#/d") // Later edits must not match the comments.
	l.Refused(execute, "not installed on 10.0.0.1: add --package")
	commands := l.manual(deployPage, "2. Deploy them")
	const everything = "find cluster m*/usr m*/etc m*/rootfs/var/lib -printf '%p %C@\n' | grep -v /var/lib/systemd | grep -v /var/lib/sudo | sort"
	before := l.Run(everything)
	l.Want(l.Run(commands[0]), "Install the package on 10.0.0.1, 10.0.0.2, 10.0.0.3", "Reload HAProxy", "preview")
	if after := l.Run(everything); after != before {
		l.Fatalf("the preview has changed the files from %s to %s", before, after)
	}
	withLast := strings.Replace(commands[1], "chancery.deb", "chancery-previous.deb", 1)
	l.despiteKills(withLast)
	wants := []string{"", `(.+\n){16}`, "(?i)no problems", "", "hello"}
	for i, line := range l.manual(deployPage, "3. Verify the cluster") {
		l.Await(line, wants[i])
	}
	l.Want(l.Run(l.On(balancerHost, "ps -o user= -C haproxy")), "haproxy")
	l.Want(l.Run("find m*/rootfs/etc/chancery/* -perm /077 -print -o -prune"), `!storaged|gateway|certs|replaced|\.key|scram`)
	l.applications = startApplications(l.Site)
}

func (l *life) wantVersion(pattern string) {
	l.Helper()
	l.Await("chancery nodes processes", `^ID .*\n(.* `+pattern+` .*\n)+$`)
}

func (l *life) upgrade() {
	commands := l.manual(upgradePage, "Steps")
	l.Want(l.Run(commands[0]), "The changelog has these steps", `(?s)Check the files.*Back up.*Install.*Restart controllerd.*Restart gateway`)
	l.despiteKills(commands[1])
	l.wantVersion(regexp.QuoteMeta(strings.Fields(l.Run("chancery version"))[1]))
	l.Want(l.Run("ls cluster/secrets/backups"), "metadata")
	l.Await("curl -sSL --cacert cluster/secrets/ca.pem https://"+balancerHost+":9680/", "production")
	l.Await("chancery clients connections", site.OperatorIP)
}

func (l *life) makeMistakes() {
	l.Run("cp cluster/cluster.yaml good.yaml")
	undo := func() { l.Run("cp good.yaml cluster/cluster.yaml") }

	l.Run("mkdir other", "cp good.yaml other/cluster.yaml")
	l.Refused("chancery deploy --dir other --execute", "10.0.0.1 belongs to another cluster")

	l.edit("s/log.retention.ms: 7d/log.retention.ms: 1d/")
	l.Run("chancery init --dir cluster")
	l.Refused(execute, "nothing was changed.*deletes data.*--shorten-retention")
	undo()

	l.Run("chancery topics create fragile -p 3 -r 1")
	l.Refused(execute+" --restart", "too few replicas.*fragile", "--accept-outage", `!\[1/`)
	l.Run("chancery topics delete fragile")

	// The name is text to every shell on the way. The service cannot enter /home, which no check of a file can know.
	const dir = `/home/it'"'"'s $(touch pwned) a disk`
	l.edit(`s#^  - host: 10.0.0.1#&\n    settings: {log.dirs: "data/storaged,` + dir + `"}#`)
	l.Run("cp -a cluster colleague")
	failing := l.Background("deploy", "exec "+execute)
	l.Await("cat deploy.log", `\[1/`)
	testkit.Must(l, failing.Cmd.Process.Signal(syscall.SIGSTOP))
	l.Refused("chancery deploy --dir colleague --execute", "another 'chancery deploy' is changing this machine")
	l.Refused(execute, "another .* is using cluster")
	testkit.Must(l, failing.Cmd.Process.Signal(syscall.SIGCONT))
	<-failing.Done
	l.Want(l.Read(failing.Log), `storaged on 10.0.0.1 runs without its directory /home/it's \$\(touch pwned\) a disk`, "!"+allMatch)
	l.Want(l.Run("find m*/rootfs -maxdepth 2 -name pwned"), "^$")
	undo()
	l.Refused(execute, "--moved 10.0.0.1")
	l.Run(execute + " --moved 10.0.0.1")

	l.Run(l.On("10.0.0.1", "setsid -f systemd-socket-activate -l 9096 true >/dev/null 2>&1"))
	l.edit("0,/tiering/s//tiering, mirroring/")
	l.Refused(execute, "has failed", `(?s)mirroring on 10.0.0.1 has exited.*journalctl.*address already in use`)
	undo()
	l.Want(l.Run(execute), "Stop mirroring on 10.0.0.1")

	l.Refused("chancery deploy --dir colleague --execute", "another copy of the folder.*--accept-old-folder")
	l.Run(l.On("10.0.0.2", "cd /etc/chancery && touch *.properties && chown chancery certs/ca.pem"))
}

// joinedHost stays joined until the rollback.
const joinedHost = "10.0.0.3"

func (l *life) joinMachine() {
	l.edit(`s#^  - host: ` + joinedHost + `#&\n    joined: true#`)
	l.Want(l.job("Join a machine's gateway and storage node"), "Restart storaged and gateway on "+joinedHost)
	l.wantGatewayUnit("disabled\ninactive")
}

func (l *life) wantGatewayUnit(states string) {
	l.Helper()
	const ask = "systemctl is-enabled chancery@gateway; systemctl is-active chancery@gateway; curl -fs localhost:9644/readyz"
	l.Want(l.Run(l.On(joinedHost, ask)), "^"+states+"\nok")
}

// replaceElsewhere renews the certificates while the machine is only unreachable. In the end it comes back.
func (l *life) replaceElsewhere() {
	l.CutPower("10.0.0.2")
	l.Await("chancery nodes list", `(?m)^2 +fenced`)
	l.Refused(l.manual(jobsPage, "Renew the certificates")[0], "Copy the changed files to 10.0.0.1, 10.0.0.3", "10.0.0.2 is left as it is", "!Restart|Drain")
	l.Run("cmp cluster/10.0.0.1/certs/storaged.pem " + l.etc("10.0.0.1") + "/certs/storaged.pem")
	l.Want(l.Run("find "+l.etc("10.0.0.1")+"/replaced"), "certs/storaged.pem")
	l.Refused(execute+" --restart", "no quorum.*--accept-outage")
	l.AddMachine("10.0.0.5")
	l.edit("s/host: 10.0.0.2/host: 10.0.0.5/")
	l.Want(l.Run(preview+" --package chancery.deb"), "10.0.0.2 is left as it is", "!Drain|Remove")
	l.job("Replace a dead machine")
	l.Await("chancery nodes list", `^NODE .*\n([134] +live .*\n){3}$`)
	l.wantVoters(1, 3, 4)
	l.Await("chancery diagnose", "(?i)no problems|service-missing")

	l.Boot("10.0.0.2")
	l.Await(l.On("10.0.0.2", "curl -s localhost:9641/readyz"), "was given up.*take-back 2")
	l.Want(l.Run(execute), allMatch)
	l.Run(l.manual(jobsPage, "Free a machine")...)
	l.Want(l.Run(l.On("10.0.0.2", "ls /var/lib/chancery/data; pgrep -l chancery; :")), `^controllerd.removed-\w+\nstoraged.removed-\w+\n$`)
	l.Destroy("10.0.0.2")
}

func (l *life) wantVoters(ids ...int) {
	l.Helper()
	var rows string
	for _, id := range ids {
		rows += fmt.Sprintf(`%d\n`, id)
	}
	l.Await(`chancery nodes quorum | awk '$2 == "leader" || $2 == "follower" {print $1}' | sort`, "^"+rows+"$")
}

func (l *life) changeSettings() {
	l.Run("chancery configs set cluster log.retention.ms=3d")
	l.edit("s/log.retention.ms: 7d/log.retention.ms: 30d/")
	l.Refused(execute, "has no effect.*configs set cluster log.retention.ms=2592000000", `!\[1/`)
	l.Run("chancery configs delete cluster log.retention.ms")
	l.job("Change a setting")
	l.Await("chancery configs get cluster", `log.retention.ms +30d `)
}

// changeDisks gives node 1 a second disk, replaces that, and moves to it.
func (l *life) changeDisks() {
	const host, first, second = "10.0.0.1", "/var/lib/chancery/data/storaged", "/mnt/disk2"
	const mount = "mkdir -p " + second + " && mount -t tmpfs -o mode=755 tmpfs " + second
	setDirs := func(dirs string) {
		l.edit(`/settings: \{log.dirs/d; s#^  - host: ` + host + `#&\n    settings: {log.dirs: "` + dirs + `"}#`)
	}
	forThisNode := strings.NewReplacer("10.0.0.2", host, "node 2", "node 1", "/mnt/disk1", first).Replace

	l.Run(l.On(host, "echo 'tmpfs "+second+" tmpfs noauto' >/etc/fstab"))
	setDirs(first + "," + second)
	l.Refused(execute, second+" is in /etc/fstab, but is not mounted")
	l.Run(l.On(host, mount))
	l.Want(l.job("Add a disk"), "!Restart storaged on 10.0.0.[35]")
	l.Run("chancery nodes relocate input --node 1 --to " + second + " --execute")

	l.Run(l.On(host, "umount -l "+second+" && "+mount))
	l.despiteKills(forThisNode(l.manual(jobsPage, "Replace a disk")[0]))
	l.Await(l.On(host, "ls "+second), "meta.properties")
	l.applications.awaitExact()

	commands := l.manual(jobsPage, "Move to a larger disk")
	l.Run(lists.Map(commands[:len(commands)-1], forThisNode)...)
	setDirs(second)
	l.despiteKills(forThisNode(commands[len(commands)-1]))
	l.Want(l.Run("chancery nodes log-dirs 1"), second, "!"+first)
}

func (l *life) addAndRemoveMachine() {
	l.AddMachine("10.0.0.4")
	l.edit(`/^machines:/a\  - {host: 10.0.0.4, zone: a, services: [storaged, coordinatord, gateway], settings: {log.dirs: /mnt/disk}}`)
	l.Want(l.job("Add a machine"), "!Restart")
	l.Run("chancery nodes balance --execute")
	l.Await("chancery nodes log-dirs 5 --replicas", "/mnt/disk")
	l.edit("/10.0.0.4/d")
	l.Want(l.job("Remove a machine"), "!Restart")
	l.Want(l.Run(l.On("10.0.0.4", "ls /mnt/*; pgrep -l chancery; ls /etc/systemd/system/*.wants")), "meta.properties", "!chancery")
	l.Want(l.Run("ls "+l.Root("10.0.0.4")+"/mnt"), `^disk.removed-\w+\n$`)
	l.Await("chancery nodes list", `^NODE .*\n([134] +live .*\n){3}$`)
}

func (l *life) removeAndAddGateway() {
	const gateways = `^NAME .*\n(.* running .*\n){%d}$`
	l.edit("0,/, gateway/s///")
	l.job("Add or remove a gateway")
	l.Await("chancery gateways list", fmt.Sprintf(gateways, 2))
	l.edit("0,/coordinatord, tiering/s//coordinatord, gateway, tiering/")
	l.job("Add or remove a gateway")
	l.Await("chancery gateways list", fmt.Sprintf(gateways, 3))
	l.AddMachine("10.0.0.6")
	l.edit(`/^settings:/i\  - {host: 10.0.0.6, zone: a, services: [gateway]}`)
	l.job("Add a machine")
	l.Await("chancery gateways list", fmt.Sprintf(gateways, 4))
	l.Await(l.On("10.0.0.6", "ss -Htn state established '( sport >= :9300 and sport < :9350 )'"), ".") // It has its share of the brokers' ports.
	// A gateway spares a connection until its first request, so HAProxy's former processes may keep some that are silent.
	ofFormer := "ss -HtnpiO state established dst " + site.OperatorIP + ` | grep haproxy | grep -v "pid=$(pgrep -n haproxy),"`
	l.Await(l.On(balancerHost, ofFormer), `^(.* lastrcv:\d{5,} .*\n)*$`)
}

func (l *life) moveController() {
	l.edit(`0,/controllerd, /s///; /^settings:/i\  - {host: 10.0.0.4, zone: a, services: [controllerd]}`)
	l.job("Move a controller")
	l.wantVoters(3, 4, 5)
}

func (l *life) replaceInPlace() {
	l.Destroy("10.0.0.3")
	l.Await("chancery nodes list", `(?m)^3 +fenced`)
	l.AddMachine("10.0.0.3")
	l.Refused(execute+" --package chancery.deb", "storaged on 10.0.0.3 has lost its data.*--gone 10.0.0.3")
	l.despiteKills(strings.Replace(l.manual(jobsPage, "Replace a dead machine")[0], "10.0.0.2", "10.0.0.3", 1))
	l.wantVoters(3, 4, 5)
	l.Await("chancery topics list --internal -o json", `^(?s:.)*"under_replicated_partitions": 0`)
}

func (l *life) rebootMachine() {
	l.Reboot("10.0.0.5")
	l.Want(l.Run(l.manual(jobsPage, "Reboot a machine")...), "!Restart|Copy")
}

func (l *life) switchProtocol() {
	const denial = " --deny --principal User:x --host 192.0.2.0/24 --operation all --topic input"
	l.Run("chancery acls add" + denial)
	l.edit("/proxy.protocol.sources/d")
	l.Refused(execute, "1 ACL for a host would no longer hold.*192.0.2.0/24.*--hide-clients", `!\[1/`)
	l.Run("chancery acls delete --execute" + denial)
	l.despiteKills(execute)
	l.Refused("chancery acls add --deny --principal User:x --host 10.0.0.0/24 --operation all --topic input", "would not hold")
	l.applications.awaitExact()
	l.set("proxy.protocol.sources: " + balancerIP)
	l.job("Show the clients' addresses")
	l.Await("chancery clients connections", site.OperatorIP)
}

func (l *life) rollBack() {
	back := l.manual(upgradePage, "Roll back")[0]
	l.Refused(back, joinedHost+" is joined", `!\[1/`)
	l.edit("/joined: true/d")
	l.Want(l.despiteKills(back), "The changelog has these steps")
	l.wantGatewayUnit("enabled\nactive")
	l.wantVersion(`1\.1\.\d+`)
}

func (l *life) adopt() {
	l.Run("mv cluster lost", "mkdir cluster", "cp lost/cluster.yaml cluster")
	commands := l.manual("docs/runbooks/lost-folder.md", "Rebuild the folder")
	l.Want(l.Run(commands[0]), `lack these changes:\n  replace certs/ca.pem .*\n\n`)
	l.Run(commands[1], "cmp lost/secrets/recovery.key cluster/secrets/recovery.key")
}

// changeCAAndOutliveIt comes last, because the applications trust only the first CA. It then gives the machines certificates that expire.
func (l *life) changeCAAndOutliveIt() {
	l.applications.stop()
	l.Run(l.manual("docs/runbooks/lost-folder.md", "Change to the new CA")...)
	l.Await("chancery consume smoke-test -n 1", "hello")

	l.giveExpiringCertificates()
	l.Await("! chancery topics list --timeout 5s", "")
	l.Run(l.manual(jobsPage, "Renew the certificates")...)
	l.Await("chancery produce smoke-test again", "")
	l.Want(l.Run(preview), allMatch)
}
