package clustersettings

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/configdef"
)

var seeds = flag.Uint64("seeds", 4, "the number of histories that the model plays")

// choices are the lines that a file may have for each key.
var choices = map[string][]string{
	"log.retention.ms":          {"log.retention.hours=1", "log.retention.hours=168", halfAYear, "log.retention.ms=-1"},
	"offsets.retention.minutes": {"offsets.retention.minutes=5", "offsets.retention.minutes=99999"},
	"log.local.retention.ms":    {"log.local.retention.ms=1000", "log.local.retention.ms=2000"},
	"num.partitions":            {"num.partitions=3", "num.partitions=6"},
	"group.max.size":            {"group.max.size=10", "group.max.size=20"},
	authorizerClass:             {withACLs, withACLs, "authorizer.class.name="},
	allowEveryone:               {allowEveryone + "=true", allowEveryone + "=false"},
	superUsers:                  {"super.users=User:a", "super.users=User:a;User:b", "super.users=User:b"},
}

// operator starts, stops and edits processes at random. It knows only its files and what runs, and not how the cluster decides.
type operator struct {
	*world
	random   *rand.Rand
	settings []configdef.ClusterSetting
	// files has the lines of each process that has ever started, by their keys.
	files map[string]map[string]string
	runs  map[string]bool
}

func pick[T any](o *operator, all []T) T { return all[o.random.IntN(len(all))] }

func (o *operator) anyLine(key string) string { return pick(o, append([]string{""}, choices[key]...)) }

func (o *operator) running(of configdef.Services) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(o.runs)), func(name string) bool {
		return !of.Has(configdef.ServicesOf(name[:len(name)-1]))
	})
}

func (o *operator) lineOf(name string, s configdef.ClusterSetting) configdef.Line {
	return configdef.Line(o.files[name][s.Name])
}

// step does something, and checks what must hold at every moment. It returns the lines that were in force before.
func (o *operator) step(what string, do func()) *Cluster {
	o.t.Log(what)
	before := Read(o.image)
	do()
	after := Read(o.image)
	for _, s := range o.settings {
		was, _ := before.line(s)
		is, stored := after.line(s)
		if s.Weakens(was, is) && is == "" {
			o.t.Fatalf("a missing line has replaced %s", was)
		}
		for _, name := range o.running(configdef.AllServices) {
			own := o.lineOf(name, s)
			if stored && s.IsRetention() && own != "" && s.Weakens(own, is) {
				o.t.Fatalf("%q is in force, although %s runs with %s", is, name, own)
			}
		}
	}
	for _, name := range o.running(configdef.Gateway) {
		for _, user := range InheritedSuperUsers(o.image) {
			if o.files[name][authorizerClass] == withACLs && !strings.Contains(o.files[name][superUsers], user) {
				o.t.Fatalf("%s is inherited, although %s does not list it", user, name)
			}
		}
	}
	return before
}

func (o *operator) restart(name string) *Cluster {
	lines := slices.DeleteFunc(slices.Sorted(maps.Values(o.files[name])), func(line string) bool { return line == "" })
	o.steady = false
	o.runs[name] = true
	return o.step(fmt.Sprint("start ", name, lines), func() { o.start(name, lines...) })
}

func (o *operator) add(name string) {
	o.files[name] = map[string]string{}
	for _, key := range slices.Sorted(maps.Keys(choices)) {
		o.files[name][key] = pick(o, []string{"", o.anyLine(key)})
	}
	before := o.restart(name)
	for _, s := range o.settings {
		was, _ := before.line(s)
		is, _ := Read(o.image).line(s)
		opens := s.Name == allowEveryone && before.hasAuthorizer() && s.Text(was) == "false" && s.Text(is) == "true"
		if s.Weakens(was, is) || opens {
			o.t.Fatalf("the added process has replaced %q with %q", was, is)
		}
	}
}

// roll edits the files of some processes alike, and restarts them in any order.
func (o *operator) roll(names []string) {
	key := pick(o, slices.Sorted(maps.Keys(choices)))
	line := o.anyLine(key)
	for _, i := range o.random.Perm(len(names)) {
		o.files[names[i]][key] = line
		o.restart(names[i])
	}
}

func (o *operator) retire(name string) {
	o.steady = false
	delete(o.runs, name)
	before := o.step("retire "+name, func() { o.stop(name) })
	for _, s := range o.settings {
		was, _ := before.line(s)
		is, _ := Read(o.image).line(s)
		warned := slices.ContainsFunc(before.Disagreements(), func(d report.Disagreement) bool { return d.Key == s.Name })
		if s.Text(was) != s.Text(is) && !warned && s.Name != allowEveryone {
			o.t.Fatalf("%q has become %q, and nothing was reported before", was, is)
		}
	}
}

// settle lets two minutes pass, after which a value that all running processes name is in force.
func (o *operator) settle() {
	o.step("wait", o.wait)
	c := Read(o.image)
	for _, s := range o.settings {
		owners := o.running(s.Files)
		if len(owners) == 0 {
			continue
		}
		named := o.lineOf(owners[0], s)
		is, _ := c.line(s)
		differs := slices.ContainsFunc(owners, func(name string) bool { return o.lineOf(name, s) != named })
		keepsLonger := s.IsRetention() && slices.ContainsFunc(o.running(configdef.AllServices), func(name string) bool {
			return o.lineOf(name, s) != "" && s.Weakens(o.lineOf(name, s), named)
		})
		mayWait := len(o.away) > 0 && (s.Weakens(is, named) || named == allowEveryone+"=true")
		if named != "" && !differs && !keepsLonger && !mayWait && s.Text(is) != s.Text(named) {
			o.t.Fatalf("%q is in force, although all of %v name %s", is, owners, named)
		}
	}
}

func (o *operator) act() {
	service := pick(o, []configdef.Services{configdef.Gateway, configdef.Storaged, configdef.Controllerd, configdef.Coordinatord})
	name := fmt.Sprint(service.String(), 1+o.random.IntN(3))
	switch {
	case o.files[name] == nil:
		o.add(name)
	case !o.runs[name]:
		o.roll([]string{name})
	default:
		pick(o, []func(){
			func() { o.roll([]string{name}) },
			func() { o.roll(o.running(service)) },
			func() { o.roll(o.running(configdef.AllServices)) },
			func() { o.retire(name) },
			func() {
				delete(o.runs, name)
				o.step("crash "+name, func() { o.crash(name) })
			},
			o.settle,
			o.settle,
		})()
	}
}

func TestAnyOrderOfStartsStopsCrashesAndEdits(t *testing.T) {
	for seed := range *seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			o := &operator{world: founded(t), random: rand.New(rand.NewPCG(seed, 0)), files: map[string]map[string]string{}, runs: map[string]bool{}}
			for _, key := range slices.Sorted(maps.Keys(choices)) {
				if key != superUsers {
					o.settings = append(o.settings, settingNamed(key))
				}
			}
			for _, name := range []string{"controllerd1", "storaged1", "coordinatord1", "gateway1"} {
				o.files[name] = map[string]string{}
				o.restart(name)
			}
			for range 60 {
				o.act()
			}
			o.settle()
		})
	}
}
