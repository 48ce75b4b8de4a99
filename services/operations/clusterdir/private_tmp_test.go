package clusterdir

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"chancery.example/chancery.git/services/cluster/config"
	"chancery.example/chancery.git/services/operations/clusterdir/plan"
)

// machinesWithTemporaryData were set up by the last release, which took such a directory.
func machinesWithTemporaryData(t *testing.T, key, dir string) *machines {
	f := folder{t, plan.Files{}, time.Now()}
	request := firstRequest(t)
	request.Cluster.Settings[key] = dir
	f.run(request)
	m := bareMachines(f)
	first := plan.Wishes{Package: packageOf(lastVersion)}
	p, d, err := m.preview(plan.Request{}, first)
	must(t, err)
	m.want(fmt.Sprint(d.Unconfirmed), "on m1 would lose its data in .*tmp/.* at each restart")
	m.write(append(p.Writes, d.Begin...)...)
	m.take(d.Steps, first)
	m.write(d.Finish...)
	for host, dirs := range m.site.Dirs { // Only the unit sees them.
		m.site.Dirs[host] = slices.DeleteFunc(dirs, func(dir plan.Directory) bool { return config.IsTemporary(dir.Path) })
	}
	return m
}

func (m *machines) wantUnconfirmed(w plan.Wishes, pattern string) {
	m.Helper()
	_, d, err := m.preview(plan.Request{}, w)
	must(m.T, err)
	m.want(fmt.Sprint(d.Unconfirmed), pattern)
}

func TestANodeWithTemporaryDataIsDrainedAndNeverRestarted(t *testing.T) {
	m := machinesWithTemporaryData(t, "log.dirs", "/tmp/kafka-logs")
	m.wantUnconfirmed(plan.Wishes{Package: upgrade.Package, AcceptOutage: true}, "restart of storaged on m2 would erase its data in /tmp/kafka-logs.*drain the node")
	m.edit(machineWithoutController, "")
	m.edit("machines:\n", "machines:\n  - {host: m5, zone: b, services: [storaged], settings: {log.dirs: data/storaged}}\n")
	m.want(m.deploy(plan.Request{}, plan.Wishes{Package: packageOf(lastVersion)}), "(?s)Start storaged on m5.*Drain storaged on m2.*Unregister")
}

func TestAVoterWithTemporaryDataIsReplacedAndNeverRestarted(t *testing.T) {
	m := machinesWithTemporaryData(t, "metadata.log.dir", "/var/tmp/metadata")
	m.wantUnconfirmed(plan.Wishes{RestartAll: true}, "restart of controllerd on m4 would erase its data in /var/tmp/metadata.*replace the voter")
	m.edit(`(m4\n.*\n.*\[)controllerd, `, "$1")
	m.edit("machines:\n", "machines:\n  - {host: m5, zone: b, services: [controllerd], settings: {metadata.log.dir: data/controllerd}}\n")
	m.want(m.deploy(plan.Request{}, plan.Wishes{Package: packageOf(lastVersion)}), "(?s)Make controllerd on m5 a voter.*Remove controllerd on m4 from")
}
