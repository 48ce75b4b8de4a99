package deploy

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/cluster/config"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/operations/clusterdir/plan"
)

// This file fills in the plan.Site, which is what the machines have.

// observeSurvey locks the machines unless the run is a preview, and only then looks at them and their processes.
func (r *run) observeSurvey(ctx context.Context, survey plan.Survey) (*plan.Site, error) {
	site := plan.NewSite()
	fmt.Fprintf(r.Warnings, "Looking at %s.\n", strings.Join(slices.Sorted(maps.Keys(survey.Hosts)), ", "))
	if !r.DryRun {
		if err := r.lock(ctx, survey, site); err != nil {
			return nil, err
		}
	}
	if err := r.observeMachines(ctx, survey, site); err != nil {
		return nil, err
	}
	r.silent = slices.Collect(maps.Keys(site.Unreachable))
	r.observeHealth(ctx, survey.Processes, site)
	return site, nil
}

// observe adds the load balancers, the package, and what the cluster says of itself.
func (r *run) observe(ctx context.Context) (*plan.Site, error) {
	survey := r.plan.Survey()
	site, err := r.observeSurvey(ctx, survey)
	if err != nil {
		return nil, err
	}
	answers := func(host string) bool { return site.Unreachable[host] == "" }
	r.observeBalancers(ctx, survey.Balancers, site)
	if host, found := lists.Find(survey.Staying, answers); found && r.pkg != nil {
		r.Package, err = r.inspectPackage(ctx, host)
		if err != nil {
			return nil, err
		}
	}
	running := lists.Filter(survey.Processes, func(p plan.Process) bool { return site.Units[p.File()].State != plan.Down })
	r.observeFiles(ctx, running, site)
	r.observeService(ctx, running, site)
	r.cluster.reachThrough(lists.Filter(survey.Processes, func(p plan.Process) bool { return p.IsGateway() && answers(p.Host) }))
	site.Cluster, err = r.cluster.facts(ctx, r.targetOf(site))
	if err != nil {
		site.Silence = err.Error()
		site.RefusesLogin = errors.Is(err, kerr.SaslAuthenticationFailed)
		return site, nil
	}
	r.clusterAnswered = true
	site.HostACLs, site.KnowsACLs = r.cluster.hostACLs(ctx)
	site.Overrides, _ = r.cluster.overrides(ctx) // The end of the run asks again.
	if len(r.Gone) > 0 {
		site.LackingDirs = lists.Map(r.cluster.offlineDirs(ctx), func(dir kafkaadmin.LogDir) int { return int(dir.Node) })
	}
	return site, nil
}

// targetOf returns the oldest version that may run after the steps.
func (r *run) targetOf(site *plan.Site) string {
	if r.Package != nil {
		return r.Package.Version
	}
	installed := lists.Map(slices.Collect(maps.Values(site.Binaries)), func(b plan.Binary) string { return b.Version })
	return slices.MinFunc(append([]string{r.Version}, installed...), clustersettings.CompareReleases)
}

// lock takes the lock of each host, so that no other run changes it. A machine that does not answer is noted in the site, and any other
// failure on a machine ends the run. The machines that stay come first, so that another name of one is known as such.
func (r *run) lock(ctx context.Context, survey plan.Survey, site *plan.Site) error {
	var mu sync.Mutex
	lock := func(host string) error {
		err := r.ssh.lock(ctx, host)
		mu.Lock()
		defer mu.Unlock()
		_, isMachine := survey.Hosts[host]
		_, isSilent := errors.AsType[unreachable](err)
		switch {
		case err == nil:
		case errors.Is(err, errShared) && !slices.Contains(survey.Staying, host):
			site.Aliases[host] = isMachine
		case isSilent || !isMachine: // Whatever fails on a load balancer means that it is not ours to change.
			site.Unreachable[host] = err.Error()
		default:
			return fmt.Errorf("%s: %w", host, err)
		}
		return nil
	}
	var locked []string
	for _, hosts := range [][]string{survey.Staying, slices.Sorted(maps.Keys(survey.Hosts)), survey.Balancers} {
		if err := forEach(lists.Filter(hosts, func(host string) bool { return !slices.Contains(locked, host) }), lock); err != nil {
			return err
		}
		locked = append(locked, hosts...)
	}
	return nil
}

// observeMachines asks twice, because a machine's files say which directories it has, and whether it is new.
func (r *run) observeMachines(ctx context.Context, survey plan.Survey, site *plan.Site) error {
	questions := map[string][]question{}
	for host, names := range survey.Hosts {
		questions[host] = aboutMachine(host, names, site)
	}
	if err := r.askAll(ctx, questions, site); err != nil {
		return err
	}
	networks := map[string]*plan.Network{}
	for host := range survey.Hosts {
		site.NoteJoined(host)
		questions[host] = lists.Map(survey.DirsOn(host, site), func(path string) question {
			return aboutDir(path, func(dir plan.Directory) { site.Dirs[host] = append(site.Dirs[host], dir) })
		})
		if others := survey.ToFind(host, site); len(others) > 0 {
			networks[host] = &plan.Network{}
			questions[host] = append(questions[host], aboutNetwork(others, networks[host])...)
		}
	}
	err := r.askAll(ctx, questions, site)
	for host, n := range networks {
		site.Networks[host] = *n
	}
	return err
}

func aboutMachine(host string, names []string, site *plan.Site) []question {
	questions := []question{{"binary", func(fields []string) error {
		if len(fields) != 2 {
			return errFields
		}
		site.Binaries[host] = plan.Binary{Sum: fields[0], Version: fields[1]}
		return nil
	}}}
	questions = append(questions, aboutFile(generationMark, func(f remoteFile) error {
		var g plan.Generation
		err := json.Unmarshal(f.data, &g)
		site.Generations[host] = g
		return err
	}))
	for _, p := range plan.Units(host) {
		questions = append(questions, aboutUnit(p.Unit(), func(properties map[string]string) { site.Units[p.File()] = unitOf(properties) }))
	}
	for _, name := range names {
		file := host + "/" + name
		questions = append(questions, aboutFile(plan.InstallDir+name, func(f remoteFile) (err error) {
			site.AddFile(file, f.data, f.written, f.isPrivate)
			if plan.IsGenerated(f.data) {
				site.Settings[file], err = config.Lines(f.data)
			}
			return err
		}))
	}
	return questions
}

const haproxyConfig = "/etc/haproxy/haproxy.cfg"

// observeBalancers takes any failure for a load balancer that is not ours to change.
func (r *run) observeBalancers(ctx context.Context, hosts []string, site *plan.Site) {
	for _, host := range hosts {
		var b plan.Balancer
		questions := []question{
			aboutUnit("haproxy", func(properties map[string]string) {
				unit := unitOf(properties)
				b.Running = unit.State == plan.Running
				b.Enabled = unit.Enabled
			}),
			aboutFile(haproxyConfig, func(f remoteFile) error {
				b.Config = string(f.data)
				return nil
			}),
			aboutFile(spreadMark, func(remoteFile) error {
				b.Unfinished = true
				return nil
			}),
		}
		if err := r.askAll(ctx, map[string][]question{host: questions}, site); err != nil {
			site.Unreachable[host] = err.Error()
		} else if site.Unreachable[host] == "" {
			site.Balancers[host] = b
		}
	}
	r.balancers = r.plan.Managed(site)
}

// electionTime is how long controllers may be unready without anything being wrong.
const electionTime = 15 * time.Second

// observeHealth outwaits an election, because the plan restarts controllers together if none of them is ready.
func (r *run) observeHealth(ctx context.Context, processes []plan.Process, site *plan.Site) {
	running := lists.Filter(processes, func(p plan.Process) bool { return site.Units[p.File()].State != plan.Down })
	controllers := lists.Filter(running, plan.Process.IsController)
	var health map[string]plan.Health
	_ = r.awaitWithin(ctx, electionTime, func(ctx context.Context) (remaining, error) { // The last look counts.
		health = r.cluster.healthOf(ctx, running)
		if len(controllers) > 0 && !slices.ContainsFunc(controllers, func(p plan.Process) bool { return health[p.File()] == plan.Ready }) {
			return remaining{1, "no controller is ready"}, nil
		}
		return remaining{}, nil
	})
	for _, p := range running {
		unit := site.Units[p.File()]
		unit.Health = health[p.File()]
		site.Units[p.File()] = unit
	}
}

// observeFiles asks the processes which files they have started with. One of release 1.1 cannot say.
func (r *run) observeFiles(ctx context.Context, running []plan.Process, site *plan.Site) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	var mu sync.Mutex
	answering := lists.Filter(running, func(p plan.Process) bool { return site.Units[p.File()].Health != plan.Unknown })
	_ = forEach(answering, func(p plan.Process) error { // Without an answer, the times of the files decide.
		var sums map[string]string
		err := r.adminPorts("a process").Ask(ctx, http.MethodGet, p.AdminAddress(), report.FilesPath, nil, &sums)
		mu.Lock()
		defer mu.Unlock()
		unit := site.Units[p.File()]
		unit.StartedWith = sums
		site.Units[p.File()] = unit
		return err
	})
}

// observeService notes what is cut off, and the load balancers that do not serve.
func (r *run) observeService(ctx context.Context, running []plan.Process, site *plan.Site) {
	failed := r.try(ctx, r.ways(ctx, false))
	for _, f := range lists.Filter(failed, failure.isSeen) {
		b := site.Balancers[f.Balancer]
		b.Failure = cmp.Or(b.Failure, f.Error())
		site.Balancers[f.Balancer] = b
	}
	reasons := r.withoutStore(ctx, lists.Filter(running, func(p plan.Process) bool { return p.Service == plan.Tiering }))
	maps.Copy(reasons, failed.byGateway())
	for file, reason := range reasons {
		unit := site.Units[file]
		unit.CutOff = reason
		site.Units[file] = unit
	}
}
