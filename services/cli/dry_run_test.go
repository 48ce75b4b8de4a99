package cli_test

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/cli"
	"chancery.example/chancery.git/services/cli/servers"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/cluster/backup"
	"chancery.example/chancery.git/services/rpc/tieringclient"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

// withoutDryRun are the commands that only read a cluster, write files of their own, or run a process.
const withoutDryRun = `topics list, topics describe, topics verify, topics usage, topics hot, topics cross-zone, groups list, groups describe,
	configs list, configs get, configs check, transactions list, transactions describe, transactions producers, transactions find-hanging,
	nodes list, nodes services, nodes processes, nodes reachability, nodes quorum, nodes log-dirs, nodes slow-replicas, balancer status, balancer plan,
	gateways list, clients list, clients connections, acls list, users list, tokens list, quotas list, quotas status, quotas dry-run,
	tenants list, tenants describe, tenants shares, tenants usage, tenants bill, policies list, pools list, policies check,
	schemas list, schemas show, schemas check, schemas compare, links list, links describe, mirrors list, mirrors verify,
	recovery status, recovery list, export, diagnose, runbook, bundle, contexts list, contexts set, contexts use, contexts delete,
	all, gateway, coordinatord, mirroring, health, playground status, controllerd backup, controllerd preview-restore,
	tiering status, tiering check, tiering inventory`

// dryRuns are command lines that would change the cluster of dryRunSetup. After a # stands the refusal of one that finds nothing
// to change there.
const dryRuns = `topics create new
topics delete t --purge
topics delete 'u*' --execute
topics add-partitions t --total 3
topics set-replicas t 1 --execute
topics trim t --before end --execute
topics restore t --as back --execute # recovery.points.enable
topics copy t new --create --execute
topics recopy t --node 1 --execute
produce t v
produce new --create < type.avsc
consume t --group reader -n 1
consume t --queue workers -n 1
groups reset g --to end --save untouched/offsets --execute
groups copy g h --execute
groups restore offsets.csv --execute
groups delete g
groups delete-offsets g t
groups remove-members live --all
configs set topic 't*' retention.ms=1d --execute
configs delete topic t flush.ms
transactions abort -t u -p 0 --start-offset 0 --force
transactions terminate open
nodes reassign t=1 --throttle 1MiB --save untouched/moves --execute
nodes relocate t --node 1 --to $PLAYGROUND/storage-1/data-2 --execute
nodes drain 2 --execute # no node is left
nodes undrain 2
nodes demote 2
nodes undemote 2
nodes resize 2 --execute # no node is left
nodes balance t --execute
nodes reassignments --cancel --clear-throttle
nodes elect-leaders
nodes unregister 2 --force
nodes take-back 2 # is given up
nodes remove-controller 1001 --execute # voter
balancer pause
balancer resume
balancer mode off
balancer release --all
balancer cancel
acls add --principal bob --producer --topic t
acls delete --principal alice --execute
users set bob < type.avsc
users delete alice
tokens create # DELEGATION_TOKEN
tokens renew id # DELEGATION_TOKEN
tokens expire id # DELEGATION_TOKEN
quotas set --user bob producer_byte_rate=1MiB
quotas delete --user alice
tenants create initech
tenants create initech --user admin
tenants alter acme max.topics=7
tenants suspend acme
tenants resume globex
tenants release acme principals=User:former
tenants open acme
tenants share @acme/other --with globex
tenants unshare @acme/own --with globex
tenants delete globex --delete-topics
policies set replicas --min 1
policies remove partitions
schemas register new type.avsc
schemas set-level s NONE
schemas delete s --execute
schemas import $REGISTRY --execute
links create new --source $SERVER --topics t --tenant globex
links alter l --rate 1MB --unchecked
links delete idle
mirrors pause --link l
mirrors resume --link l
mirrors resync --link l --recreate --execute
mirrors promote --link l --execute
mirrors failover --link l --execute
mirrors reverse u --link idle --execute # "u"
mirrors accept --link l --execute
mirrors recover lost.jsonl --execute
mirrors try --link l --execute # only whole tenants
mirrors discard --link l --execute # only whole tenants
recovery purge t --execute # recovery.points.enable
recovery confirm --execute # recovery.points.enable
apply -f new.yaml --execute
perf produce --topic t --force
perf consume
perf latency
tiering fsck --repair --forget-missing --admin $ADMIN
tiering convert --admin $ADMIN
tiering unblock --execute --admin $ADMIN
tiering take-over --admin $ADMIN
controllerd join --replace --admin $ADMIN
controllerd set-password admin --admin $ADMIN < type.avsc
controllerd recover --force-new-cluster --config $PLAYGROUND/controller-1/controllerd.properties # stop the controller first
controllerd restore --from backup --set node.id=1 --set metadata.log.dir=untouched/metadata
storaged restore --from inventory --set node.id=1 --set log.dirs=untouched/logs
playground add gateway --data $PLAYGROUND
playground remove storage-2 --data $PLAYGROUND
playground roll --data $PLAYGROUND
playground kill storage-1 --data $PLAYGROUND
playground stop storage-1 --data $PLAYGROUND
playground start storage-9 --data $PLAYGROUND # there is no process
playground pause storage-1 --data $PLAYGROUND
playground resume storage-1 --data $PLAYGROUND
playground down --data $PLAYGROUND`

const dryRunSetup = `chancery contexts set prod -b $SERVER --protected
chancery topics create t u -r 2 flush.ms=1h leader.replication.throttled.replicas='*'
chancery produce t a b
chancery nodes reassign t=2,1 --execute && chancery nodes elect-leaders && chancery nodes reassign t=1,2 --execute
chancery groups reset g --topic t --to 1 --execute
mkdir untouched; echo g,t,0,0 > offsets.csv; echo '"int"' > type.avsc; echo 'topics: {new: {partitions: 1}}' > new.yaml
chancery schemas register s type.avsc
chancery acls add --principal alice --producer --topic t
echo secret | chancery users set alice
chancery quotas set --user alice producer_byte_rate=1MiB
chancery policies set partitions --max 100
chancery tenants create acme principals=User:former && chancery tenants alter acme principals=
chancery tenants create globex && chancery topics create @acme/own @acme/other
chancery tenants share @acme/own --with globex && chancery tenants suspend globex
chancery links create l --source $SERVER --topics t --groups '' --tenant acme && chancery mirrors list --link l --wait
echo '{"topic":"t","value":"lost"}' > lost.jsonl
chancery links create idle --source $SERVER --topics none --tenant acme --unchecked
chancery controllerd backup --to backup --admin $CONTROLLER`

// clusterState prints all that the commands can change, without times and rates.
const clusterState = `set -e; chancery export; chancery topics list -o name; chancery topics describe t u -o json
chancery groups list -o name; chancery groups describe g live -o json | grep -v seconds
chancery transactions list -o json; chancery transactions producers u -o json; chancery nodes list -o name; chancery nodes log-dirs -t t | sort
chancery balancer status -o json | grep -E '"(mode|paused|state|t)":'; chancery mirrors list -o json | grep '"state"'
chancery tenants list -o wide; chancery tenants shares; chancery playground status --data $PLAYGROUND; ls untouched`

func TestEveryCommandThatChangesAClusterHasADryRun(t *testing.T) {
	exempt := regexp.MustCompile(`,\s+`).Split(withoutDryRun, -1)
	for left := append(cli.Commands(session.Env{}), servers.Commands(session.Env{})...); len(left) > 0; left = append(left[1:], left[0].Commands()...) {
		c := left[0]
		changes := !c.HasSubCommands() && !slices.Contains(exempt, c.CommandPath())
		hasFlag := c.Flags().Lookup("dry-run") != nil
		tried := regexp.MustCompile(`(?m)^` + c.CommandPath() + `( |$)`).MatchString(dryRuns)
		if hasFlag != changes || changes && !tried {
			t.Errorf("%s: want it either in withoutDryRun, or with --dry-run and in dryRuns", c.CommandPath())
		}
	}
}

func TestDryRunsChangeNothing(t *testing.T) {
	t.Parallel()
	shell := startForDryRuns(t)
	before := shell.MustRun(clusterState)
	for line := range strings.SplitSeq(dryRuns, "\n") {
		line, refusal, _ := strings.Cut(line, " # ")
		// The context is protected, and a dry run needs no confirmation.
		expect(t, shell, "CHANCERY_BOOTSTRAP_SERVER= CHANCERY_CONTEXT=prod chancery "+line+" --dry-run", cmp.Or(refusal, session.DryRunNote))
	}
	if after := shell.MustRun(clusterState); after != before {
		t.Errorf("the cluster was\n%s\nand is now\n%s", before, after)
	}
}

func startForDryRuns(t *testing.T) *testkit.Shell {
	registry := "http://" + testkit.FreeAddress(t)
	properties := testkit.IgnoringDiskUsage(testkit.CommandProperties())
	maps.Copy(properties, map[string]string{
		"min.insync.replicas": "1", "balancer.mode": "advise", "auto.leader.rebalance.enable": "false", "schema.registry.listeners": registry,
	})
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{
		Storage: 2, LogDirs: 2, Gateways: 1, Controllers: 1, Coordinators: 1, Mirroring: 1, Tenants: true, Properties: properties,
	})
	shell := testkit.NewShell(t, p.Bootstrap[0])
	shell.Env = append(shell.Env, "SERVER="+p.Bootstrap[0], "PLAYGROUND="+p.Dir(), "REGISTRY="+registry, "ADMIN="+readOnlyAdminPort(t),
		"CONTROLLER="+p.Process("controller-1").Addresses["admin"])
	for line := range strings.Lines(dryRunSetup) {
		shell.MustRun(line)
	}
	check(t, backup.Write(filepath.Join(shell.Dir, "inventory"), &backup.Inventory{ClusterID: "lost", Nodes: []int32{1}}))
	seeds := kgo.SeedBrokers(p.Bootstrap...)
	producer := testkit.NewClient(t, seeds, kgo.TransactionalID("open"), kgo.TransactionTimeout(10*time.Minute))
	check(t, producer.BeginTransaction())
	check(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "u"}).FirstErr())
	member := testkit.NewClient(t, seeds, kgo.ConsumerGroup("live"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit())
	check(t, member.PollFetches(wait.Context(t)).Err())
	return shell
}

// readOnlyAdminPort stands in for an admin port, whose routes change something only for a POST.
func readOnlyAdminPort(t *testing.T) string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method != http.MethodGet:
			t.Errorf("a dry run has sent %s %s", r.Method, r.URL)
		case r.URL.Path == tieringclient.StatusPath:
			fmt.Fprint(w, "[]")
		default:
			fmt.Fprint(w, `{"Shards": 1, "ShardsInAll": 1}`)
		}
	}))
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}
