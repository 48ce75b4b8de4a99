package clustersettings

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/configcheck"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

const (
	halfAYear = "log.retention.hours=4320"
	withACLs  = "authorizer.class.name=Standard"
)

// world is a cluster whose processes have names such as gateway2. A stateless one gets a new id at each start.
type world struct {
	t       *testing.T
	image   *metadata.Image
	members map[string]metadata.Member
	nodes   map[string]*configdef.Node
	away    map[metadata.Member]Presence
	steady  bool
	epoch   int32
}

func upgraded(t *testing.T) *world {
	return &world{
		t: t, image: metadata.Empty("id"), members: map[string]metadata.Member{}, nodes: map[string]*configdef.Node{},
		away: map[metadata.Member]Presence{},
	}
}

func founded(t *testing.T) *world {
	w := upgraded(t)
	w.apply(Founded())
	return w
}

func (w *world) apply(records ...metarecord.Record) {
	w.t.Helper()
	delta, err := w.image.Apply(w.image.Offset()+1, 1, records...)
	if err != nil {
		w.t.Fatal(err)
	}
	w.image = delta.Image()
}

func (w *world) decide() {
	w.t.Helper()
	records, _ := Read(w.image).Decide(Moment{Now: time.Unix(0, 0), Controller: 1, Epoch: w.epoch, Steady: w.steady, Away: w.away})
	w.apply(records...)
	if again, _ := Read(w.image).Decide(Moment{Now: time.Unix(0, 0), Controller: 1, Epoch: w.epoch, Steady: w.steady, Away: w.away}); len(again) > 0 {
		w.t.Fatalf("a second decision wrote %+v, want nothing", again[0])
	}
}

func (w *world) register(name string) (m metadata.Member, incarnation uuid.UUID) {
	for kind, service := range services {
		if service.String() == name[:len(name)-1] {
			m = metadata.Member{Kind: kind, ID: int32(name[len(name)-1] - '0')}
		}
	}
	incarnation = uuid.Random()
	switch m.Kind {
	case metadata.Storage:
		w.apply(&metarecord.RegisterBrokerRecord{BrokerID: m.ID, IncarnationID: incarnation})
	case metadata.Voter:
		w.apply(&metarecord.RegisterControllerRecord{ControllerID: m.ID, IncarnationID: incarnation})
	default:
		w.stop(name)
		m.ID = int32(w.image.Offset())
		w.apply(&metarecord.RegisterServiceRecord{Kind: int8(m.Kind), ID: m.ID, IncarnationID: incarnation})
	}
	w.members[name] = m
	delete(w.away, m)
	w.decide()
	return m, incarnation
}

// stop unregisters a process.
func (w *world) stop(name string) {
	m, ok := w.members[name]
	switch {
	case !ok:
		return
	case m.Kind == metadata.Storage:
		w.apply(&metarecord.UnregisterBrokerRecord{BrokerID: m.ID})
	case m.Kind == metadata.Voter:
		w.apply(&metarecord.UnregisterControllerRecord{ControllerID: m.ID})
	default:
		w.apply(&metarecord.UnregisterServiceRecord{Kind: int8(m.Kind), ID: m.ID})
	}
	delete(w.members, name)
	delete(w.nodes, name)
	delete(w.away, m)
	w.decide()
}

func (w *world) crash(name string) {
	w.steady = false
	w.away[w.members[name]] = Silent
	delete(w.nodes, name)
	w.decide()
}

// wait lets so much time pass that silent processes are down, and decides once as for a steady cluster.
func (w *world) wait() {
	for m := range w.away {
		w.away[m] = Down
	}
	w.steady = true
	w.decide()
	w.steady = false
}

func propertiesOf(lines []string) map[string]string {
	static := map[string]string{}
	for _, line := range lines {
		key, value := configdef.Line(line).Split()
		static[key] = value
	}
	return static
}

// start starts or restarts a process with the lines of its file.
func (w *world) start(name string, lines ...string) {
	w.t.Helper()
	m, incarnation := w.register(name)
	static := propertiesOf(lines)
	w.nodes[name] = configdef.NewNodeOf(services[m.Kind], static)
	p := configcheck.Process{Node: w.nodes[name], Service: services[m.Kind].String(), Protocols: map[string]string{"public": "SASL_SSL"}}
	file := FileOf(p, "id")
	if m.Kind == metadata.Voter {
		file.Compared[PointKeyFile] = static[PointKeyFile]
		file.PointKeys = []string{static[PointKeyFile]}
	} else if m.Kind != metadata.Storage {
		file.Place = name
	}
	declaration, err := Read(w.image).Declare(m, incarnation, file)
	if err != nil {
		w.t.Fatal(err)
	}
	w.apply(declaration)
	w.decide()
}

func (w *world) startAll(lines ...string) {
	for _, service := range configdef.AllServices.Names() {
		w.start(service+"1", lines...)
	}
}

func settingNamed(name string) configdef.ClusterSetting {
	all := configdef.ClusterSettings()
	return all[slices.IndexFunc(all, func(s configdef.ClusterSetting) bool { return s.Name == configdef.SettingName(name) })]
}

// applies checks that processes, by default all, apply a line's value.
func (w *world) applies(line configdef.Line, names ...string) {
	w.t.Helper()
	key, _ := line.Split()
	s := settingNamed(key)
	for name, node := range w.nodes {
		got := s.Text(s.LineOf(metadata.Configs(w.image, node)))
		if got != s.Text(line) && (len(names) == 0 || slices.Contains(names, name)) {
			w.t.Errorf("%s applies %s=%s, want %s", name, s.Name, got, line)
		}
	}
}

func (w *world) reports(want ...report.DisagreementKind) {
	w.t.Helper()
	all := Read(w.image).Disagreements()
	if !slices.EqualFunc(all, want, func(d report.Disagreement, kind report.DisagreementKind) bool { return d.Kind == kind }) {
		w.t.Errorf("got the disagreements %v, want %v", all, want)
	}
}

// otherLine returns a valid line that changes a setting's default.
func otherLine(t *testing.T, s configdef.ClusterSetting) string {
	values := []string{"true", "false", "7", "0.7", "compact", "gzip", "LogAppendTime", "cluster", "off", "disabled", "classic", "70000000"}
	if n, err := strconv.ParseInt(s.Text(""), 10, 64); err == nil {
		values = append([]string{fmt.Sprint(n + 1), fmt.Sprint(n - 1)}, values...)
	}
	for _, value := range values {
		if _, err := s.Parse(value); err == nil && s.Text(configdef.Line(s.Name+"="+value)) != s.Text("") {
			return s.Name + "=" + value
		}
	}
	t.Fatalf("found no other value for %s", s.Name)
	return ""
}

func TestOneProcessChangesNoSettingUnnoticed(t *testing.T) {
	var changed []string
	for _, s := range configdef.ClusterSettings() {
		changed = append(changed, otherLine(t, s))
	}
	for _, service := range configdef.AllServices.Names() {
		t.Run(service+" lacks every line", func(t *testing.T) {
			w := founded(t)
			w.startAll(changed...)
			w.start(service + "2")
			w.start(service + "2")
			for _, line := range changed {
				w.applies(configdef.Line(line))
			}
			for _, d := range Read(w.image).Disagreements() {
				if d.Kind != report.MissingLine || d.Service != service {
					t.Errorf("got %v, want only the missing lines of its own service", d)
				}
			}
		})
		t.Run(service+" names other values", func(t *testing.T) {
			w := founded(t)
			w.startAll()
			w.start(service+"2", changed...)
			w.start(service+"2", changed...)
			c := Read(w.image)
			reported := c.DisagreementsOf(w.members[service+"2"])
			for i, value := range c.Values(w.nodes[service+"2"]) {
				s := settingNamed(value.Name)
				if line := configdef.Line(changed[i]); s.IsRetention() && s.Weakens(line, "") {
					w.applies(line)
					continue
				}
				if value.Value != s.Text("") || !slices.ContainsFunc(reported, func(d report.Disagreement) bool { return d.Key == s.Name }) {
					t.Errorf("%s: got the value %q, want the default and a disagreement", changed[i], value.Value)
				}
				if own := s.LineOf(metadata.Configs(w.image, w.nodes[service+"2"])); own != "" && !s.Weakens(own, "") {
					t.Errorf("the process applies its own %s, which protects nothing", own)
				}
			}
		})
	}
}

func TestEditsTakeEffectAtTheEndOfARollingRestart(t *testing.T) {
	w := founded(t)
	w.startAll()
	w.start("storaged2")
	w.start("storaged1", "log.retention.hours=1")
	w.applies("log.retention.hours=168")
	w.reports(report.NotInForce)
	w.start("storaged2", "log.retention.minutes=60")
	w.applies("log.retention.ms=3600000")
	w.reports()

	w.start("storaged3")
	w.start("storaged1", halfAYear)
	w.applies(halfAYear)
	w.reports(report.NotInForce)
	w.start("storaged2", halfAYear)
	w.applies(halfAYear)
	w.reports()

	w.start("storaged1", "log.retention.hours=2")
	w.applies(halfAYear)
	w.start("storaged2", "log.retention.hours=2")
	w.applies("log.retention.hours=2")
	w.reports(report.MissingLine)
}

func TestARemovedLine(t *testing.T) {
	for line, after := range map[string]configdef.Line{
		"num.partitions=6": "num.partitions=1", "log.retention.hours=1": "log.retention.hours=168",
		"allow.everyone.if.no.acl.found=true": "allow.everyone.if.no.acl.found=false",
	} {
		w := founded(t)
		w.startAll(line)
		w.start("mirroring2", line)
		w.startAll()
		w.applies(configdef.Line(line))
		w.stop("mirroring2")
		w.applies(after)
		w.reports()
	}
	for line, written := range map[string]string{
		halfAYear: "log.retention.hours=168", "log.retention.ms=-1": "log.retention.ms=1", withACLs: "authorizer.class.name=",
		"log.cleanup.policy=compact": "log.cleanup.policy=delete", "offsets.retention.minutes=99999": "offsets.retention.minutes=10080",
		"recovery.points.retention.ms=999999999": "recovery.points.retention.ms=1000",
	} {
		w := founded(t)
		w.startAll(line)
		w.startAll()
		w.applies(configdef.Line(line))
		w.reports(report.Kept)
		w.startAll(written)
		w.applies(configdef.Line(written))
		w.reports()
	}
}

func TestTheOnlyProcessWithALineRestarts(t *testing.T) {
	w := founded(t)
	w.start("coordinatord1", "group.max.size=10")
	w.start("coordinatord2")
	w.start("coordinatord1", "group.max.size=10")
	w.applies("group.max.size=10")
	w.start("coordinatord1", "group.max.size=20")
	w.applies("group.max.size=20")
	w.start("coordinatord3", "group.max.size=1")
	w.stop("coordinatord1")
	w.applies("group.max.size=20")
}

func TestAnUpgradeChangesNothing(t *testing.T) {
	w := upgraded(t)
	w.apply(&metarecord.TopicRecord{Name: internaltopic.RemoteLogMetadata, TopicID: uuid.Random()})
	nothingIsStored := func(when string) {
		t.Helper()
		if lines := w.image.Config(metadata.ResourceSettings, metadata.SettingLines); len(lines) > 0 {
			t.Fatalf("%s: got %d stored settings, want none", when, len(lines))
		}
	}
	w.startAll("log.retention.hours=1", withACLs, "num.partitions=6")
	nothingIsStored("while processes come and go")
	w.reports(report.Pending)
	w.register("tiering1")
	w.steady = true
	w.decide()
	nothingIsStored("with an older process")
	w.reports(report.Undeclared)
	w.stop("tiering1")
	nothingIsStored("while tiering is stopped")

	w.start("gateway2")
	w.start("tiering1")
	w.applies("num.partitions=6")
	w.applies("log.retention.hours=168", "tiering1")
	w.applies("log.retention.hours=1", "storaged1")
	w.applies("authorizer.class.name=", "gateway2")
	w.applies(withACLs, "gateway1")
	w.reports(report.Disputed, report.Disputed)

	w.apply(&metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceBroker), Name: "log.retention.ms", Value: new("7200000")})
	w.start("gateway2", withACLs)
	w.start("gateway3")
	w.applies(withACLs)
	w.reports()
}

func TestComparedSettings(t *testing.T) {
	const tiered = "remote.log.storage.system.enable=true"
	for _, c := range []struct{ process, usual, same, other string }{
		{"gateway2", "super.users=User:a;User:b", "super.users=User:b; User:a;", "super.users=User:a"},
		{"gateway2", "tenant.listener.names=PUBLIC", "tenant.listener.names=public,OTHER", "tenant.listener.names="},
		{"gateway2", "sasl.enabled.mechanisms=PLAIN", "listener.name.public.sasl.enabled.mechanisms=PLAIN", "sasl.enabled.mechanisms=SCRAM-SHA-256"},
		{"controllerd2", "delegation.token.secret.key=hunter2", "delegation.token.secret.key=hunter2", "delegation.token.secret.key=hunter3"},
		{"tiering2", "rsm.config.bucket=production", "rsm.config.bucket=production ", "rsm.config.bucket=staging"},
	} {
		t.Run(c.usual, func(t *testing.T) {
			w := founded(t)
			w.startAll(tiered, c.usual)
			w.start(c.process, tiered, c.same)
			w.reports()
			w.start(c.process, tiered, c.other)
			if got := Read(w.image).DisagreementsOf(w.members[c.process]); len(got) != 1 || got[0].Kind != report.Mismatch {
				t.Errorf("got %v, want one mismatch", got)
			}
			if stored := fmt.Sprint(Read(w.image).stored(filesResource)); strings.Contains(stored, "hunter") {
				t.Errorf("the metadata has a secret: %s", stored)
			}
		})
	}
}

func TestAKeyInTheWrongFile(t *testing.T) {
	w := founded(t)
	w.startAll()
	w.start("storaged1", "max.connections=5", "num.partitions=6")
	w.reports(report.NotInForce, report.Unread)
	w.startAll("max.connections=5", "num.partitions=6")
	w.reports()
}

func TestTheKeyOfPointsChangesOnAllControllersTogether(t *testing.T) {
	w := founded(t)
	for _, step := range [][3]string{{"controllerd1", "a", "a"}, {"controllerd2", "b", "a"}, {"controllerd1", "c", "a"}, {"controllerd2", "c", "c"}} {
		w.start(step[0], PointKeyFile+"="+step[1])
		if got := PointKey(w.image); got != step[2] {
			t.Errorf("%s has the key %s: got %q for the cluster, want %s", step[0], step[1], got, step[2])
		}
	}
	if got := Read(w.image).MissingKeys(time.Unix(86_400, 0)); len(got) != 2 || got[0].OtherValue != "a" {
		t.Errorf("got %v, want both controllers to lack the key a", got)
	}
	if got := Read(w.image).MissingKeys(time.Unix(86_401, 0)); got != nil {
		t.Errorf("after the points' retention: got %v, want nothing", got)
	}
}

func TestAFormerRunCannotDeclare(t *testing.T) {
	w := founded(t)
	m, former := w.register("storaged1")
	w.start("storaged1")
	if _, err := Read(w.image).Declare(m, former, File{}); err == nil {
		t.Error("got no error, want a refusal")
	}
}

func TestARestartBesideAWrongFileChangesNothing(t *testing.T) {
	w := founded(t)
	w.start("gateway1", withACLs)
	w.start("gateway2", "authorizer.class.name=", "allow.everyone.if.no.acl.found=true", "quota.scope=cluster")
	isSecure := func() {
		t.Helper()
		w.applies(withACLs)
		w.applies("allow.everyone.if.no.acl.found=false")
	}
	w.stop("gateway1")
	isSecure()
	w.applies("quota.scope=cluster")

	w.steady = true // It seems to have been replaced.
	w.decide()
	w.applies("authorizer.class.name=")

	w.start("gateway1", withACLs)
	isSecure()
	w.applies("quota.scope=broker")
	w.reports(report.NotInForce, report.NotInForce, report.NotInForce)
}

func TestAReplacedGatewayCannotTurnTheAuthorizerOff(t *testing.T) {
	w := founded(t)
	w.start("gateway1")
	w.start("gateway2", withACLs, "allow.everyone.if.no.acl.found=true")
	w.stop("gateway1")
	w.applies("allow.everyone.if.no.acl.found=true")
	w.start("gateway1")
	w.applies(withACLs)
	w.applies("allow.everyone.if.no.acl.found=true")
}

func TestARollbackKeepsOnlyTheValuesThatProtect(t *testing.T) {
	for before, after := range map[configdef.Line]configdef.Line{halfAYear: halfAYear, "log.retention.hours=24": "log.retention.hours=168"} {
		w := founded(t)
		w.start("storaged1", string(before))
		w.start("storaged2", string(before)) // It is down during the rollback, and so keeps its declaration.
		w.start("gateway1", withACLs)
		w.epoch += 2
		w.register("storaged1")
		w.applies(before)
		w.register("gateway1")
		w.epoch++
		w.decide()
		w.applies(before)

		w.epoch += 2
		w.decide()
		w.start("storaged1")
		w.start("gateway1")
		w.applies(after, "storaged1")
		w.applies(withACLs, "gateway1")
	}
}

func TestAnOlderProcessIsReported(t *testing.T) {
	w := founded(t)
	w.start("storaged1", halfAYear)
	w.start("gateway1")
	w.register("storaged1")
	w.reports(report.OlderRelease)
}

func TestAnEditedMinISRIsReported(t *testing.T) {
	w := founded(t)
	w.apply(&metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceBroker), Name: "min.insync.replicas", Value: new("1")})
	w.start("controllerd1", "min.insync.replicas=2")
	w.reports(report.Overridden)
}

func TestARetentionThatADynamicOneCutsShortIsReported(t *testing.T) {
	for dynamic, want := range map[string][]report.DisagreementKind{"604800000": {report.Overridden}, "15552000000": nil, "-1": nil} {
		w := founded(t)
		w.apply(&metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceBroker), Name: "log.retention.ms", Value: &dynamic})
		w.start("storaged1", halfAYear)
		w.reports(want...)
	}
}
