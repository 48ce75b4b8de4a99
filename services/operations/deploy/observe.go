package deploy

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/cluster/config"
	"chancery.example/chancery.git/services/kafka/metaproperties"
	"chancery.example/chancery.git/services/operations/clusterdir/plan"
)

// This file fills in the plan.Site, which is what the machines have. Each machine gets a list of questions in one ssh call: about its
// binary, its systemd units and its files. scripts/observe.sh answers with lines that each begin with the position of their question,
// and leaves out a file that does not exist.

// observe locks the machines unless the run is a preview, and only then looks at them.
func (r *run) observe(ctx context.Context) (*plan.Site, error) {
	survey := r.plan.Survey()
	site := plan.NewSite()
	hosts := slices.Sorted(maps.Keys(survey.Hosts))
	fmt.Fprintf(r.Warnings, "Looking at %s.\n", strings.Join(hosts, ", "))
	if !r.DryRun {
		if err := r.lock(ctx, hosts, survey.Balancers, site); err != nil {
			return nil, err
		}
	}
	if err := r.observeMachines(ctx, survey, site); err != nil {
		return nil, err
	}
	r.observeBalancers(ctx, survey.Balancers, site)
	if host, found := lists.Find(hosts, func(host string) bool { return site.Unreachable[host] == "" }); found && r.pkg != nil {
		var err error
		r.Package, err = r.pkg.inspect(ctx, r.ssh, host)
		if err != nil {
			return nil, err
		}
	}
	r.observeHealth(ctx, survey.Processes, site)
	r.cluster.reachThrough(lists.Filter(survey.Processes, func(p plan.Process) bool { return p.IsGateway() && site.Unreachable[p.Host] == "" }))
	var err error
	site.Cluster, err = r.cluster.facts(ctx, r.targetOf(site))
	if err != nil {
		site.Silence = err.Error()
		site.RefusesLogin = errors.Is(err, kerr.SaslAuthenticationFailed)
		return site, nil
	}
	site.HostACLs, site.KnowsACLs = r.cluster.hostACLs(ctx)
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
// failure on a machine ends the run.
func (r *run) lock(ctx context.Context, machines, balancers []string, site *plan.Site) error {
	var mu sync.Mutex
	lock := func(host string) error {
		err := r.ssh.lock(ctx, host)
		isMachine := slices.Contains(machines, host)
		if err == nil || !isMachine && errors.Is(err, errShared) {
			return nil
		}
		// Whatever fails on a load balancer means that it is not ours to change.
		if _, isSilent := errors.AsType[unreachable](err); isSilent || !isMachine {
			mu.Lock()
			defer mu.Unlock()
			site.Unreachable[host] = err.Error()
			return nil
		}
		return fmt.Errorf("%s: %w", host, err)
	}
	if err := forEach(machines, lock); err != nil {
		return err
	}
	return forEach(lists.Filter(balancers, func(host string) bool { return !slices.Contains(machines, host) }), lock)
}

// question is one argument of scripts/observe.sh, with the reader of its answer.
type question struct {
	subject string
	read    func(fields []string) error
}

// askAll puts questions to the hosts that have not failed before. The readers run one at a time.
func (r *run) askAll(ctx context.Context, questions map[string][]question, site *plan.Site) error {
	var mu sync.Mutex
	hosts := lists.Filter(slices.Sorted(maps.Keys(questions)), func(host string) bool { return site.Unreachable[host] == "" })
	return forEach(hosts, func(host string) error {
		subjects := lists.Map(questions[host], func(q question) string { return q.subject })
		lines, err := r.ssh.ask(ctx, host, []string{"observe"}, nil, subjects...)
		mu.Lock()
		defer mu.Unlock()
		if _, isSilent := errors.AsType[unreachable](err); isSilent {
			site.Unreachable[host] = err.Error()
			return nil
		}
		if err == nil {
			err = readAnswers(questions[host], lines)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", host, err)
		}
		return nil
	})
}

func readAnswers(questions []question, lines []string) error {
	if len(lines) == 0 { // Each list has a unit, which is always answered.
		return errors.New("ssh has ended without running the command: expected a login with a shell")
	}
	for _, line := range lines {
		fields := strings.Split(line, " ")
		position, err := strconv.Atoi(fields[0])
		if err != nil || position < 0 || position >= len(questions) {
			return errors.New("its answer has a line that nothing has asked for")
		}
		if err := questions[position].read(fields[1:]); err != nil {
			return fmt.Errorf("%s: %w", questions[position].subject, err)
		}
	}
	return nil
}

var errFields = errors.New("the answer has the wrong number of fields")

// remoteFile is a file on a machine.
type remoteFile struct {
	data      []byte
	written   time.Time
	isPrivate bool
}

// aboutFile asks for a file, and calls use if it exists. The answer's fields are its time, mode, owner and contents.
func aboutFile(name string, use func(remoteFile) error) question {
	return question{"file:" + name, func(fields []string) error {
		if len(fields) != 4 {
			return errFields
		}
		seconds, timeErr := strconv.ParseInt(fields[0], 10, 64)
		mode, modeErr := strconv.ParseUint(fields[1], 8, 32)
		data, dataErr := base64.StdEncoding.DecodeString(fields[3])
		if err := errors.Join(timeErr, modeErr, dataErr); err != nil {
			return err
		}
		// Root may own a file that the service reads through its group.
		isReadable := fields[2] == "chancery" || mode&0o040 != 0
		return use(remoteFile{data, time.Unix(seconds, 0), isReadable && mode&0o007 == 0})
	}}
}

// aboutUnit passes on the unit's properties, and nothing if it is not installed.
func aboutUnit(name string, use func(properties map[string]string)) question {
	return question{"unit:" + name, func(fields []string) error {
		text, err := base64.StdEncoding.DecodeString(strings.Join(fields, ""))
		properties := map[string]string{}
		for line := range strings.Lines(string(text)) {
			key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
			properties[key] = value
		}
		if err == nil && (properties["LoadState"] != "not-found" || properties["MainPID"] != "0") {
			use(properties)
		}
		return err
	}}
}

func unitOf(properties map[string]string) plan.Unit {
	u := plan.Unit{Enabled: properties["UnitFileState"] == "enabled", Version: properties["Version"], Replaced: properties["Replaced"] == "yes"}
	// A time that cannot be read is the zero one, before any file's, which costs a restart at most.
	u.Since, _ = time.Parse("Mon 2006-01-02 15:04:05 MST", properties["ExecMainStartTimestamp"])
	switch {
	case properties["ActiveState"] == "active":
		u.State = plan.Running
	case properties["ActiveState"] == "activating" && properties["MainPID"] != "0":
		u.State = plan.Starting
	}
	return u
}

func (r *run) observeMachines(ctx context.Context, survey plan.Survey, site *plan.Site) error {
	questions := map[string][]question{}
	for host, names := range survey.Hosts {
		questions[host] = aboutMachine(host, names, site)
	}
	for _, p := range survey.Processes {
		for _, dir := range p.Dirs {
			questions[p.Host] = append(questions[p.Host], aboutFile(path.Join(dir, metaproperties.FileName), func(f remoteFile) error {
				values := metaproperties.Values(f.data)
				site.Data[p.File()] = append(site.Data[p.File()], plan.Directory{Path: dir, ClusterID: values["cluster.id"], NodeID: values["node.id"]})
				return nil
			}))
		}
	}
	return r.askAll(ctx, questions, site)
}

func aboutMachine(host string, names []string, site *plan.Site) []question {
	questions := []question{{"binary", func(fields []string) error {
		if len(fields) != 2 {
			return errFields
		}
		site.Binaries[host] = plan.Binary{Sum: fields[0], Version: fields[1]}
		return nil
	}}}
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
			aboutUnit("haproxy", func(properties map[string]string) { b.Running = unitOf(properties).State == plan.Running }),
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
