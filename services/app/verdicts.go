package app

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/access/listener"
	"chancery.example/chancery.git/services/base/units"
	"chancery.example/chancery.git/services/cluster/config"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/configcheck"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/tiering"
)

// This file judges each setting of a process: whether it is applied, has no effect, or is refused, and why. Such a judgment is a verdict.
// A starting process logs the doubtful ones, and CheckFile gives all of them for a file without starting anything.

// DefaultAllFlags are the flags of `chancery all` when none is given.
func DefaultAllFlags() AllFlags { return AllFlags{Dir: "data", KafkaListen: "127.0.0.1:9092"} }

// CheckFile returns a verdict for each key of a properties file, and an error if the service would not start with it.
// Container is Options.Container.
func CheckFile(service, path string, container bool) ([]configcheck.Verdict, error) {
	t := Target(service)
	if _, err := componentsOf(t); err != nil {
		return nil, err
	}
	s, refusal := config.Read(path, nil)
	if s == nil {
		return nil, refusal
	}
	written := s.Map()
	if len(written) == 0 {
		return nil, errors.New(path + " has no settings")
	}
	for key, value := range written {
		if plain, err := units.Plain(key, value); err == nil { // Otherwise the verdict says why not.
			s.Set(key, plain, s.Where(key))
		}
	}
	if refusal == nil {
		refusal = rehearseStart(t, s, container)
	}
	verdicts := slices.DeleteFunc(judgeSettings(t, s), func(v configcheck.Verdict) bool {
		_, isWritten := written[v.Key]
		return !isWritten
	})
	process := processOf(t, s)
	for i, v := range verdicts {
		if v.Outcome == configcheck.Applied && v.Reason == "" { // A running gateway knows the cluster, and gives its own warning.
			verdicts[i].Reason = process.Condition(v.Key)
		}
		// A running process leaves this to the cluster, which knows whether the other files have the key too.
		if reason := process.WhyElsewhere(v.Key); reason != "" && v.Outcome == configcheck.Applied {
			verdicts[i] = configcheck.Verdict{Key: v.Key, Where: v.Where, Outcome: configcheck.NoEffect, Reason: reason}
		}
		if config.MayBeSecret(v.Key) {
			verdicts[i].Key = ""
		}
	}
	for _, where := range slices.Sorted(maps.Keys(s.Ignored)) {
		ignored := configcheck.Verdict{Where: where, Outcome: configcheck.NoEffect, Reason: s.Ignored[where]}
		if i := slices.IndexFunc(verdicts, func(v configcheck.Verdict) bool { return v.Where == where }); i >= 0 {
			ignored.Key = verdicts[i].Key
			verdicts[i] = ignored
		} else {
			verdicts = append(verdicts, ignored)
		}
	}
	if refusal != nil && !slices.ContainsFunc(verdicts, func(v configcheck.Verdict) bool { return v.Outcome == configcheck.Refused }) {
		verdicts = append(verdicts, configcheck.Verdict{Where: path, Outcome: configcheck.Refused, Reason: refusal.Error()})
	}
	return verdicts, refusal
}

// rehearseStart makes the checks of a start, up to the first one that would write a file or use the network.
func rehearseStart(t Target, s *config.Settings, container bool) error {
	if t == All {
		s.SetDefault("admin.listeners", adminAddress, allDefault) // Otherwise the port would be tried.
		if err := CompleteAll(s, DefaultAllFlags()); err != nil {
			return err
		}
	}
	if t.stateless() && configdef.NodeID.IsNull(s.Node()) {
		s.Set("node.id", "0", "the controller")
	}
	if err := s.Check(); err != nil {
		return err
	}
	if err := checkSettings(t, s); err != nil {
		return err
	}
	if _, err := assemble(Options{Target: t, Settings: s, Container: container, Logger: slog.New(slog.DiscardHandler)}); err != nil {
		return err
	}
	gateway, err := JoinedSettings(t, s)
	if gateway == nil {
		return err
	}
	if err := rehearseStart(Gateway, gateway, container); err != nil {
		return fmt.Errorf("%s: %w", configdef.GatewayConfigFile, err)
	}
	return nil
}

// WithoutEffect says, by key, why a service would not act on some of its properties.
func WithoutEffect(service string, properties map[string]string) map[string]string {
	s, _ := config.Read("", nil) // There is nothing to read.
	for key, value := range properties {
		s.Set(key, value, service)
	}
	reasons := map[string]string{}
	for _, v := range judgeSettings(Target(service), s) {
		if v.Outcome == configcheck.NoEffect {
			reasons[v.Key] = v.Reason
		}
	}
	return reasons
}

// judgeSettings returns the verdicts for what the user has set, in the order of the keys.
func judgeSettings(t Target, s *config.Settings) []configcheck.Verdict {
	process := processOf(t, s)
	var verdicts []configcheck.Verdict
	for _, key := range slices.Sorted(maps.Keys(s.Map())) {
		v := configcheck.Verdict{Key: key, Where: s.Where(key)}
		if v.Where == allDefault || v.Where == bitnamiDefault {
			continue
		}
		v.Outcome, v.Reason = judgeSetting(t, s, process, key)
		if v.Outcome == configcheck.Applied {
			value, _ := s.Get(key)
			v.Reason = configcheck.Doubt(key, value)
			v.Effect = configdef.AfterRestart
			if d := configdef.Lookup(configdef.BrokerResource, key); d != nil {
				v.Effect = d.Effect()
			}
		}
		verdicts = append(verdicts, v)
	}
	return verdicts
}

func processOf(t Target, s *config.Settings) configcheck.Process {
	process := configcheck.Process{Node: s.Node(), Service: string(t)}
	if t == All || t == Gateway {
		process.Protocols = listenerProtocols(process.Node)
	}
	return process
}

func judgeSetting(t Target, s *config.Settings, process configcheck.Process, key string) (configcheck.Outcome, string) {
	value, _ := s.Get(key)
	if err := s.CheckKey(key, value); err != nil {
		return configcheck.Refused, err.Error()
	}
	// An empty value asks for nothing, and gets it.
	if reason := process.WhyNoEffect(key); reason != "" && strings.TrimSpace(value) != "" {
		return configcheck.NoEffect, reason
	}
	return tiering.JudgeSetting(s, key, t == All || t == Tiering)
}

// listenerProtocols is nil if the listeners are invalid, which the start reports.
func listenerProtocols(node *configdef.Node) map[string]string {
	protocols := map[string]string{}
	for _, kind := range []api.Listeners{api.Broker, api.Controller} {
		endpoints, err := listener.Endpoints(node, kind)
		if err != nil {
			return nil
		}
		for _, e := range endpoints {
			protocols[strings.ToLower(e.Name)] = e.Protocol.String()
		}
	}
	return protocols
}

// IgnoreVariables notes the variables of Kafka's images in the environment of a single service, which does not read them.
func IgnoreVariables(s *config.Settings, environ []string) {
	v := new(variables)
	if err := v.read(environ, s); err != nil || !v.ofBroker || slices.Contains(environ, "CHANCERY_KAFKA_ENV=ignore") {
		return
	}
	for key := range v.Map() {
		if configdef.KnownBrokerName(key) {
			s.Ignored[v.Where(key)] = "only 'chancery all' reads this variable; set " + key + " in the properties file or with --set"
		}
	}
}
