package configdef

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/base/pattern"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// CheckTopic validates the configs of a topic on this node. Existing are the configs that it had before, or nil for a new topic. It refuses
// to make a topic both compacted and tiered: only CheckChosenTopic allows that.
func (n *Node) CheckTopic(configs, existing map[string]string) error {
	if AsksForRemoteCompaction(configs) && !AsksForRemoteCompaction(existing) {
		return errcode.InvalidConfig.Errorf("These configs cannot make a topic both compacted and tiered. Leave out compact or " +
			"remote.storage.enable=true, and set it on the topic itself.")
	}
	return n.checkTopic(configs, existing)
}

func (n *Node) checkTopic(configs, existing map[string]string) error {
	if err := cmp.Or(checkNames(TopicResource, configs, "Unknown topic config name: "), firstBad(TopicResource, configs)); err != nil {
		return err
	}
	t, _ := n.Topic(configs)
	if t.MinCompactionLagMs > t.MaxCompactionLagMs {
		return errcode.InvalidConfig.Errorf("conflict topic config setting min.compaction.lag.ms (%d) > max.compaction.lag.ms (%d)",
			t.MinCompactionLagMs, t.MaxCompactionLagMs)
	}
	if !t.RemoteStorageEnable {
		return t.checkUntiering(existing)
	}
	if !RemoteLogStorageSystemEnable.Of(n) {
		return errcode.InvalidConfig.Errorf("Tiered Storage functionality is disabled in the broker. " +
			"Topic cannot be configured with remote log storage.")
	}
	if err := n.checkTieredPolicy(&t, configs, existing); err != nil {
		return err
	}
	return t.checkRemote()
}

// checkNames refuses names that the resource does not have.
func checkNames(r Resource, configs map[string]string, text string) error {
	for _, name := range slices.Sorted(maps.Keys(configs)) {
		if Lookup(r, name) == nil {
			return errcode.InvalidConfig.Errorf("%s%s", text, name)
		}
	}
	return nil
}

// badValues returns the errors of the values that are refused, in the order of their names. Unknown names are left alone.
func badValues(r Resource, configs map[string]string) (errs []error) {
	for _, name := range slices.Sorted(maps.Keys(configs)) {
		if d := Lookup(r, name); d != nil {
			if _, err := d.Parse(configs[name]); err != nil {
				errs = append(errs, err)
			}
		}
	}
	return errs
}

func firstBad(r Resource, configs map[string]string) error { return cmp.Or(badValues(r, configs)...) }

func (t *Topic) remoteLimits() []remoteLimits {
	return []remoteLimits{
		{"retention.bytes", "local.retention.bytes", "remote.copy.lag.bytes", t.RetentionBytes, t.LocalRetentionBytes, t.RemoteCopyLagBytes},
		{"retention.ms", "local.retention.ms", "remote.copy.lag.ms", t.RetentionMs, t.LocalRetentionMs, t.RemoteCopyLagMs},
	}
}

// checkRemote checks a topic with tiered storage.
func (t *Topic) checkRemote() error {
	limits := t.remoteLimits()
	for i, l := range limits {
		if t.keepsWholeTable() {
			limits[i].local = orWhole(l.local, l.whole)
			limits[i].whole = -1
		}
	}
	if err := checkLimits(limits); err != nil {
		return err
	}
	for _, l := range limits {
		if t.RemoteLogCopyDisable && l.local != -2 && l.local != l.whole {
			return errcode.InvalidConfig.Errorf("When `remote.log.copy.disable` is set to true, the `%s` and `%s` must be set to the "+
				"identical value because there will be no more logs copied to the remote storage.", l.localName, l.wholeName)
		}
	}
	return nil
}

// remoteLimits are the limits of a tiered log in one unit, bytes or ms: whole is the retention of all of it, local that of the part on disk,
// and copyWait how much may wait to be copied. As in Kafka, a retention of -1 is unlimited, and a local one of -2 is the same as whole.
type remoteLimits struct {
	wholeName, localName, copyWaitName string
	whole, local, copyWait             int64
}

// checkLimits checks the limits of tiered logs for consistency: retention first, then copy lag.
func checkLimits(limits []remoteLimits) error {
	for _, check := range []func(remoteLimits) error{remoteLimits.checkRetention, remoteLimits.checkCopyLag} {
		for _, l := range limits {
			if err := check(l); err != nil {
				return err
			}
		}
	}
	return nil
}

func (l remoteLimits) checkRetention() error {
	switch {
	case l.whole > -1 && l.local == -1:
		return invalid(l.localName, "-1", fmt.Sprintf("Value must not be -1 as %s value is set as %d.", l.wholeName, l.whole))
	case l.whole > -1 && l.local > l.whole:
		return invalid(l.localName, strconv.FormatInt(l.local, 10),
			fmt.Sprintf("Value must not be more than %s property value: %d", l.wholeName, l.whole))
	}
	return nil
}

func (l remoteLimits) checkCopyLag() error {
	local := l.local
	if local == -2 {
		local = l.whole
	}
	if l.copyWait > 0 && local >= 0 && l.copyWait > local {
		return invalid(l.copyWaitName, strconv.FormatInt(l.copyWait, 10),
			fmt.Sprintf("Value must not exceed %s (effective value: %d)", l.localName, local))
	}
	return nil
}

// CheckGroup validates the configs of a group on this node.
func (n *Node) CheckGroup(configs map[string]string) error {
	if err := checkNames(GroupResource, configs, "Unknown group config name: "); err != nil {
		return err
	}
	const tags = "streams.rack.aware.assignment.tags"
	if list := SplitList(configs[tags]); len(unique(list)) != len(list) {
		return errcode.InvalidConfig.Errorf("%s must not contain duplicate tag keys.", tags)
	}
	if err := firstBad(GroupResource, configs); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(configs)) {
		d := groupTable.get(name)
		if err := n.checkGroupConfig(d, n.Layers(configs).effective(d)); err != nil {
			return err
		}
	}
	for _, kind := range []string{"consumer", "share", "streams"} {
		session := kind + ".session.timeout.ms"
		heartbeat := kind + ".heartbeat.interval.ms"
		_, setSession := configs[session]
		_, setHeartbeat := configs[heartbeat]
		l := n.Layers(configs)
		heartbeatMs := l.effective(groupTable.get(heartbeat)).Int
		if (setSession || setHeartbeat) && l.effective(groupTable.get(session)).Int <= heartbeatMs {
			return errcode.InvalidConfig.Errorf("%s must be greater than %s", session, heartbeat)
		}
	}
	if g := n.ShareGroup(configs); g.RetryBackoff > g.MaxRetryBackoff {
		return errcode.InvalidConfig.Errorf("share.retry.backoff.ms is %d, and must not exceed share.retry.backoff.max.ms, which is %d.",
			g.RetryBackoff.Milliseconds(), g.MaxRetryBackoff.Milliseconds())
	}
	return nil
}

// checkGroupConfig checks one config of a group against what this node allows.
func (n *Node) checkGroupConfig(d *Def, v Value) error {
	switch {
	case d.LowerBound != "" && d.UpperBound != "":
		if low, high := n.value(d.LowerBound).Int, n.value(d.UpperBound).Int; v.Int < low || v.Int > high {
			return errcode.InvalidConfig.Errorf("%s must be in the range %d to %d inclusive.", d.Name, low, high)
		}
	case d.UpperBound != "":
		if high := n.value(d.UpperBound).Int; v.Int > high {
			return errcode.InvalidConfig.Errorf("%s must be less than or equal to %d", d.Name, high)
		}
	case d.LowerBound != "":
		if low := n.value(d.LowerBound).Int; v.Int < low {
			return errcode.InvalidConfig.Errorf("%s must be greater than or equal to %d", d.Name, low)
		}
	}
	switch d.Name {
	case "streams.assignor.name":
		if names := GroupStreamsAssignors.Of(n); !slices.Contains(names, v.Text) {
			return errcode.InvalidConfig.Errorf("%s '%s' is not a registered task assignor. Registered assignors are: %s.",
				d.Name, v.Text, bracketed(names))
		}
	case "errors.deadletterqueue.topic.name":
		if strings.HasPrefix(v.Text, "__") {
			return errcode.InvalidConfig.Errorf("%s: DLQ topic name must not start with '__'", d.Name)
		}
	}
	return nil
}

// The bounds of a client metrics subscription's interval.
const (
	minMetricsIntervalMs = 100
	maxMetricsIntervalMs = 3_600_000
)

// matchParameters are what a client metrics subscription may match clients by.
var matchParameters = []string{
	"client_instance_id", "client_id", "client_software_name", "client_software_version", "client_source_address",
	"client_source_port",
}

// CheckClientMetrics validates the configs of a client metrics subscription.
func CheckClientMetrics(subscription string, configs map[string]string) error {
	if subscription == "" {
		return errcode.InvalidRequest.Errorf("Subscription name can't be empty")
	}
	for _, name := range slices.Sorted(maps.Keys(configs)) {
		if Lookup(ClientMetricsResource, name) == nil {
			return errcode.InvalidRequest.Errorf("Unknown client metrics configuration: %s", name)
		}
	}
	if err := firstBad(ClientMetricsResource, configs); err != nil {
		return err
	}
	if ms := ClientMetricsIntervalMs.In(configs); ms < minMetricsIntervalMs || ms > maxMetricsIntervalMs {
		return errcode.InvalidRequest.Errorf("Invalid value %d for interval.ms, interval must be between 100 and 3600000 (1 hour)", ms)
	}
	_, err := MatchPatterns(ClientMetricsMatch.In(configs))
	return err
}

// maxMatchEntries is well above the number of things to match, for each of which only the last entry counts.
const maxMatchEntries = 32

// MatchPatterns reads the entries of a client metrics subscription's match: what is matched, and by which expression.
func MatchPatterns(entries []string) (map[string]string, error) {
	if len(entries) > maxMatchEntries {
		return nil, errcode.InvalidConfig.Errorf("match has %d patterns, expected at most %d", len(entries), maxMatchEntries)
	}
	if err := pattern.CheckParsing(strings.Join(entries, ",")); err != nil {
		return nil, errcode.InvalidConfig.Errorf("The patterns are %v", err)
	}
	patterns := make(map[string]string, len(entries))
	for _, entry := range entries {
		illegal := errcode.InvalidConfig.Errorf("Illegal client matching pattern: %s", entry)
		parameter, expression, ok := strings.Cut(entry, "=")
		parameter = strings.TrimSpace(parameter)
		if !ok || expression == "" || strings.Contains(expression, "=") || !slices.Contains(matchParameters, parameter) {
			return nil, illegal
		}
		patterns[parameter] = strings.TrimSpace(expression)
		if err := pattern.Check(patterns[parameter]); errors.Is(err, pattern.ErrTooCostly) {
			return nil, errcode.InvalidConfig.Errorf("The pattern for %s is %v", parameter, err)
		} else if err != nil {
			return nil, illegal
		}
	}
	return patterns, nil
}

// listenerOnly are configs that can be altered for one listener only.
var listenerOnly = []string{
	"ssl.key.password", "ssl.keystore.certificate.chain", "ssl.keystore.key", "ssl.keystore.location", "ssl.keystore.password",
	"ssl.keystore.type", "ssl.truststore.certificates", "ssl.truststore.location", "ssl.truststore.password", "ssl.truststore.type",
}

// clusterLevelListener are configs with a listener's prefix that may be altered for all brokers.
var clusterLevelListener = []string{"max.connections", "max.connection.creation.rate", "num.network.threads"}

// threadPools are configs that may at most double or halve in one step.
var threadPools = []string{
	"background.threads", "num.io.threads", "num.recovery.threads.per.data.dir", "num.replica.fetchers",
	"remote.log.manager.copier.thread.pool.size", "remote.log.manager.expiration.thread.pool.size",
	"remote.log.manager.follower.thread.pool.size", "remote.log.reader.threads",
}

// CheckBroker validates dynamic broker configs on this node: all that are set after an alteration, for
// one broker or for all. Kafka accepts unknown names, and so do we.
func (n *Node) CheckBroker(configs map[string]string, perBroker bool) error {
	var fixed, unprefixed, oneBroker []string
	names := slices.Sorted(maps.Keys(configs))
	for _, name := range names {
		d := Lookup(BrokerResource, name)
		if d == nil {
			continue
		}
		prefixed := d.Name != name // The name has a listener's prefix, as listener.name.external.max.connections does.
		if d.Mode == ReadOnly && !prefixed {
			fixed = append(fixed, name)
		}
		if slices.Contains(listenerOnly, name) {
			unprefixed = append(unprefixed, name)
		}
		needsBrokerID := d.Mode == PerBroker
		if prefixed {
			needsBrokerID = !slices.Contains(clusterLevelListener, d.Name)
		}
		if needsBrokerID {
			oneBroker = append(oneBroker, name)
		}
	}
	if len(fixed) > 0 {
		return errcode.InvalidRequest.Errorf("Cannot update these configs dynamically: %s", bracketed(fixed))
	}
	if len(unprefixed) > 0 {
		return errcode.InvalidRequest.Errorf("These security configs can be dynamically updated only per-listener using the listener "+
			"prefix: %s", bracketed(unprefixed))
	}
	if err := firstBad(BrokerResource, configs); err != nil {
		return errcode.InvalidRequest.Errorf("%s", errcode.Text(err))
	}
	if !perBroker && len(oneBroker) > 0 {
		return errcode.InvalidRequest.Errorf("Cannot update these configs at default cluster level, broker id must be specified: %s",
			bracketed(oneBroker))
	}
	stored := n.layers.ClusterDefault
	if perBroker {
		stored = n.layers.Broker
	}
	if err := checkApplicable(configs, stored); err != nil {
		return err
	}
	return n.checkBrokerStep(configs, perBroker)
}

// checkBrokerStep checks what the node would be after the alteration against what it is now.
func (n *Node) checkBrokerStep(configs map[string]string, perBroker bool) error {
	after := n.WithDynamic(n.layers.ClusterDefault, configs)
	if !perBroker {
		after = n.WithDynamic(configs, n.layers.Broker)
	}
	if err := after.CheckTogether(); err != nil {
		return errcode.InvalidRequest.Errorf("%s", errcode.Text(err))
	}
	for _, name := range threadPools {
		was := n.value(name).Int
		is := after.value(name).Int
		if is < was/2 {
			return errcode.InvalidRequest.Errorf("Invalid dynamic configuration: %s=%d, value should be at least half the current value %d",
				name, is, was)
		}
		if is > was*2 {
			return errcode.InvalidRequest.Errorf("Invalid dynamic configuration: %s=%d, value should not be greater than double the "+
				"current value %d", name, is, was)
		}
	}
	if err := after.checkRemoteDefaults(n); err != nil {
		return err
	}
	return checkCleanerStep(LogCleanerThreads.Of(n), LogCleanerThreads.Of(after))
}

// remoteDefaults are the limits that tiered topics have by default, under their broker configs' names.
func (n *Node) remoteDefaults() []remoteLimits {
	return []remoteLimits{
		{"log.retention.ms", "log.local.retention.ms", "log.remote.copy.lag.ms",
			RetentionMs.Of(n.layers), LogLocalRetentionMs.Of(n), LogRemoteCopyLagMs.Of(n)},
		{"log.retention.bytes", "log.local.retention.bytes", "log.remote.copy.lag.bytes",
			LogRetentionBytes.Of(n), LogLocalRetentionBytes.Of(n), LogRemoteCopyLagBytes.Of(n)},
	}
}

// checkRemoteDefaults refuses defaults of tiered topics that are inconsistent, unless they are what they were before.
func (n *Node) checkRemoteDefaults(before *Node) error {
	limits := n.remoteDefaults()
	if slices.Equal(limits, before.remoteDefaults()) {
		return nil
	}
	if LogRemoteStorageEnable.Of(n) { // The defaults are then fitted to each topic, and the shorter retention applies.
		for i := range limits {
			limits[i].whole = -1
		}
	}
	if err := checkLimits(limits); err != nil {
		return errcode.InvalidRequest.Errorf("%s", errcode.Text(err))
	}
	return nil
}

// checkCleanerStep refuses to change the log cleaner's threads to none, to less than half, or to more than double.
func checkCleanerStep(was, is int) error {
	switch {
	case is == was:
		return nil
	case is < 1:
		return errcode.InvalidRequest.Errorf("Log cleaner threads should be at least 1")
	case is < was/2:
		return errcode.InvalidRequest.Errorf("Log cleaner threads cannot be reduced to less than half the current value %d", was)
	case is > was*2:
		return errcode.InvalidRequest.Errorf("Log cleaner threads cannot be increased to more than double the current value %d", was)
	}
	return nil
}
