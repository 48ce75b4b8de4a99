package lifetime

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

var topicName = regexp.MustCompile(`^[a-z]$`)

// keptTopic is in every life, and nothing may remove its records. It is written to around every fault, operation and restore.
const keptTopic = "k"

// defaultedTopic gets its tiering from the cluster's default.
const defaultedTopic = "a"

const (
	deleteRetention = 2 * time.Second
	localRetention  = time.Second
	shortRetention  = 4 * time.Second
	smallRetention  = 32 << 10
	maxPartitions   = 4
)

// topic is the model of one topic, from its creation to its deletion.
type topic struct {
	name string
	// id tells it from earlier topics of that name.
	id         int
	traits     []string
	createdAt  *site
	partitions []*partition
	// policies has the current policy last, after those that a node may still apply.
	policies []policy
	// tieredAt has the sites that tier it. Tiering does not follow a link.
	tieredAt map[string]bool
	// relayedAt has the sites at which the relay was switched on for it.
	relayedAt map[string]bool
	// wasCompacted is set if an earlier policy has compacted it.
	wasCompacted bool
	// wasProtected is set once it has been protected from deletion, which its mirror follows.
	wasProtected bool
	// rewritten is set once compaction may have replaced its objects.
	rewritten bool
	// shrunk is set once anything may have removed objects or their offsets, other than a fault.
	shrunk bool
	// keptHistory is set once a reversal has said that it keeps records from before its new source's start.
	keptHistory bool
	// lostObject is the start of the name of an object that a fault has removed since the last check.
	lostObject string
	// ruined is set if faults have taken every copy of some records. The next check deletes the topic.
	ruined bool

	transaction *transaction
	readers     map[readerKind]*reader
}

func (t *topic) has(trait string) bool { return slices.Contains(t.traits, trait) }

func (t *topic) policy() policy { return t.policies[len(t.policies)-1] }

func (t *topic) replicas() int16 {
	if t.has(oneReplica) {
		return 1
	}
	return 3
}

// allowRemovals is called after a read and before its judgement, so that it covers all that may have happened until then.
func (t *topic) allowRemovals() {
	for _, by := range t.policies {
		t.shrunk = t.shrunk || by.expires()
		for _, p := range t.partitions {
			p.allowRemovals(by, time.Now())
		}
	}
}

func millis(d time.Duration) string { return strconv.FormatInt(d.Milliseconds(), 10) }

// allowsTrims reports whether cleanup.policy has delete.
func (p policy) allowsTrims() bool { return !p.compact || p.expires() }

func (p policy) configs() map[string]string {
	configs := map[string]string{"cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": "-1"}
	if p.compact && p.expires() {
		configs["cleanup.policy"] = "compact,delete"
	} else if p.compact {
		configs["cleanup.policy"] = "compact"
	}
	if p.retention > 0 {
		configs["retention.ms"] = millis(p.retention)
	}
	if p.retentionBytes > 0 {
		configs["retention.bytes"] = strconv.FormatInt(p.retentionBytes, 10)
	}
	return configs
}

func (l *life) create(name string, traits []string) {
	if l.topics[name] != nil {
		return
	}
	t := &topic{name: name, id: l.nextID(), traits: traits, partitions: []*partition{{}, {}}, tieredAt: map[string]bool{}, readers: map[readerKind]*reader{}}
	p := policy{compact: t.has(compacted)}
	if t.has(expiring) {
		p.retention = shortRetention
	}
	if t.has(sizeBound) {
		p.retentionBytes = smallRetention
	}
	t.policies = []policy{p}
	t.createdAt = l.primary
	t.relayedAt = map[string]bool{l.primary.name: t.has(relayed)}
	configs := map[string]*string{
		"segment.ms": new("400"), "internal.segment.bytes": new("16384"), "delete.retention.ms": new(millis(deleteRetention)),
		"min.cleanable.dirty.ratio": new("0.01"), "min.insync.replicas": new(fmt.Sprint(min(2, t.replicas()))),
		"relay.enable": new(strconv.FormatBool(t.has(relayed))),
	}
	for key, value := range p.configs() {
		configs[key] = &value
	}
	// A link would give a mirror configs of its own.
	hasHistory := !p.expires() && !l.has(mirrored)
	if hasHistory {
		delete(configs, "retention.ms")
	}
	if t.has(tiered) {
		t.tieredAt[l.primary.name] = true
		t.rewritten = p.compact
		configs["remote.storage.enable"] = new("true")
	}
	if t.has(remoteOnly) {
		configs["local.retention.ms"] = new(millis(localRetention))
	}
	if t.has(remoteOnly) && t.has(compacted) && name == punctualTopic {
		configs["max.compaction.lag.ms"] = new(millis(maxCompactionLag))
	}
	if t.has(tiered) && !p.compact && name == defaultedTopic {
		// The topic must stay tiered through all that follows, although the default ends at once.
		delete(configs, "remote.storage.enable")
		l.primary.tierByDefault(true)
		defer l.primary.tierByDefault(false)
	}
	if l.has(validated) {
		l.approve(name)
		configs["value.payload.validation"] = new("true")
	}
	_, err := kadm.NewClient(l.primary.gateways["a"]).CreateTopic(l.context(), int32(len(t.partitions)), t.replicas(), configs, name)
	l.must("create topic "+name, err)
	l.topics[name] = t
	if hasHistory {
		l.writeAll(t, 0, record{key: "history", outcome: committed, timestamp: time.Now().Add(-historyAge)})
	}
}

func (s *site) tierByDefault(on bool) {
	s.mustRun("configs", "set", "cluster", "log.remote.storage.enable="+strconv.FormatBool(on))
}

func (l *life) configure(t *topic, configs map[string]string) error {
	var changes []kadm.AlterConfig
	for _, key := range slices.Sorted(maps.Keys(configs)) {
		changes = append(changes, kadm.AlterConfig{Name: key, Value: new(configs[key])})
	}
	responses, err := l.primary.admin.AlterTopicConfigs(l.context(), changes, l.primary.stored(t))
	for _, r := range responses {
		if r.Err != nil {
			err = errors.Join(err, fmt.Errorf("%w: %s", r.Err, r.ErrMessage))
		}
	}
	return err
}

// configs returns a topic's effective configs in a site.
func (s *site) configs(t *topic) map[string]string {
	described, err := s.admin.DescribeTopicConfigs(s.l.context(), s.stored(t))
	s.l.must("describe the configs of "+t.name, err)
	configs := map[string]string{}
	for _, c := range described[0].Configs {
		configs[c.Key] = c.MaybeValue()
	}
	return configs
}

// appliesPolicy returns an error unless a site's configs are those of the topic's policy.
func (s *site) appliesPolicy(t *topic) error {
	got := s.configs(t)
	for key, want := range t.policy().configs() {
		if got[key] != want {
			return fmt.Errorf("%s is %q, want %q", key, got[key], want)
		}
	}
	return nil
}

func (l *life) changePolicy(t *topic, change func(*policy)) {
	p := t.policy()
	t.wasCompacted = t.wasCompacted || p.compact
	change(&p)
	t.policies = append(t.policies, p)
	configs := p.configs()
	configs["deletion.protection.enable"] = "false" // switchHarmless may have protected the topic.
	if p.compact && t.tieredAt[l.primary.name] {
		t.rewritten = true
		configs["remote.storage.enable"] = "true" // The cluster's default does not tier a compacted topic.
	}
	l.must("change the configs of "+t.name, l.configure(t, configs))
}

// switchCompaction leaves the tiered topics of a mirrored life alone, because the model does not know when their mirrors are compacted.
func (l *life) switchCompaction(t *topic, _ int) {
	if !l.skips(len(t.tieredAt) > 0 && (l.has(mirrored) || !l.mayCompactRemotely(t))) {
		l.changePolicy(t, func(p *policy) { p.compact = !p.compact })
	}
}

func (l *life) switchRetention(t *topic, _ int) {
	l.changePolicy(t, func(p *policy) { p.retention = shortRetention - p.retention })
}

func (l *life) switchSizeBound(t *topic, _ int) {
	l.changePolicy(t, func(p *policy) { p.retentionBytes = smallRetention - p.retentionBytes })
}

// switchTiering gives up what is past local retention when it switches tiering off.
func (l *life) switchTiering(t *topic, n int) {
	if t.policy().compact {
		l.tierCompacted(t, n)
		return
	}
	s := l.primary
	if l.skips(slices.ContainsFunc(t.policies, func(p policy) bool { return p.compact }) || !s.isWhole() || t.lostObject != "") {
		return
	}
	on := !t.tieredAt[s.name]
	if !on && t.has(remoteOnly) {
		t.policies = append(t.policies, policy{retention: localRetention}, t.policy())
	}
	t.tieredAt[s.name] = on
	t.shrunk = true
	l.await(ruleStuck, "the switch of tiering for "+t.name, func() error {
		return l.configure(t, map[string]string{"remote.storage.enable": strconv.FormatBool(on), "remote.log.delete.on.disable": strconv.FormatBool(!on)})
	})
}

// switchHarmless changes a config that allows no removal, under a writer.
func (l *life) switchHarmless(t *topic, n int) {
	choices := [][3]string{
		{"relay.enable", "true", "false"}, {"compression.type", "zstd", "producer"}, {"flush.messages", "1", "1000000"},
		{"preallocate", "true", "false"}, {"deletion.protection.enable", "true", "false"}, {"remote.log.copy.disable", "true", "false"},
	}
	key := choices[n%len(choices)][0]
	on := choices[n%len(choices)][1]
	off := choices[n%len(choices)][2]
	if l.skips((key == "remote.log.copy.disable" && t.has(remoteOnly)) || (key == "preallocate" && l.has(mirrored))) {
		return // Kafka's rules forbid the first, and a mirror would preallocate segments of the default size.
	}
	if l.primary.configs(t)[key] == on {
		on = off
	}
	if key == "relay.enable" {
		t.relayedAt[l.primary.name] = on == "true"
	}
	t.wasProtected = t.wasProtected || key == "deletion.protection.enable"
	l.whileWriting(t, n, false, func() { l.must("set "+key, l.configure(t, map[string]string{key: on})) })
}

// shown returns the name that the operator's commands print.
func (l *life) shown(t *topic) string {
	if l.primary.prefix == "" {
		return t.name
	}
	return "@" + tenant + "/" + t.name
}

// liftProtection precedes a deletion or a trim, since switchHarmless may have protected the topic.
func (l *life) liftProtection(t *topic) {
	l.must("lift the protection of "+t.name, l.configure(t, map[string]string{"deletion.protection.enable": "false"}))
}

// trim deletes the older half of the first partition, or all of it.
func (l *life) trim(t *topic, n int) {
	if l.skips(!t.policy().allowsTrims() || !l.primary.serves(t)) {
		return
	}
	l.liftProtection(t)
	p := t.partitions[0]
	readLate := l.shareEnd(t, n)
	before := p.stableEnd() / int64(1+n%2)
	t.trimmed(before)
	l.await(ruleStuck, "the trim of "+t.name, func() error { return l.primary.deleteRecords(t, before) })
	readLate(before)
}

// trimmed allows the removal of the first partition's records before an offset.
func (t *topic) trimmed(before int64) {
	for _, r := range t.partitions[0].records {
		r.expired = r.expired || r.offset < before
	}
	t.shrunk = true
}

func (l *life) addPartition(t *topic, _ int) {
	if l.skips(len(t.partitions) == maxPartitions || l.primary.lacksANode()) {
		return
	}
	t.partitions = append(t.partitions, &partition{})
	added, err := l.primary.admin.UpdatePartitions(l.context(), len(t.partitions), l.primary.stored(t))
	l.must("add a partition to "+t.name, errors.Join(err, added.Error()))
}

func (l *life) recreate(t *topic, _ int) {
	if l.skips(l.link != nil && !l.link.works(l) || l.primary.lacksANode() && !l.has(spareNode)) {
		return
	}
	l.delete(t)
	l.create(t.name, t.traits)
}

func (l *life) delete(t *topic) {
	if t.transaction != nil && l.primary.serves(t) && !t.ruined {
		l.endTransaction(t, aborted)
	}
	if l.link != nil {
		l.standby.describe(t)
	}
	l.liftProtection(t)
	l.primary.mustRun("topics", "delete", l.primary.stored(t))
	delete(l.topics, t.name)
	if l.link != nil {
		l.deleteMirror(t)
	}
}

// misuseInternal treats an internal topic like any other. The cluster may refuse, and otherwise must lose nothing.
func (l *life) misuseInternal(_ *topic, n int) {
	names := []string{"__remote_log_metadata", "__consumer_offsets", "__remote_log_metadata", "__transaction_state", "__share_group_state"}
	name := names[n%len(names)]
	commands := [][]string{
		{"topics", "delete", name},
		{"topics", "add-partitions", name, "--total", "7"},
		{"configs", "set", "topic", name, "cleanup.policy=delete", "retention.ms=1000", "segment.ms=300"},
		{"topics", "trim", name, "--before", "end", "--execute"},
	}
	l.primary.run(commands[n%len(commands)]...)
}
