package app

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/cluster/config"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// This file lets 'chancery all' stand in for a Kafka container image, which is configured by variables such as KAFKA_LISTENERS. images.go
// reads and translates the variables, and this file decides which of them apply.
//
// Such variables may also be meant for a client, or be left over in a shell. So they apply only if one of them clearly describes a
// broker, and never change an existing cluster's directories or ids. A variable that is not applied gets a warning. If it is a security
// setting it gets an error, because the broker would otherwise start less secured than its operator believes.

// environmentMark is a file in the metadata directory of a cluster that applies Kafka's variables. Releases up to 0.6 did not read
// them, so applying them would give their clusters other addresses.
const environmentMark = "reads-kafka-variables"

// hostNameMark is such a file of a cluster that may advertise its container's name. The clients of older ones rely on localhost.
const hostNameMark = "may-advertise-host-name"

const oneBrokerHint = "'chancery all' is a whole cluster with one broker and its controller. " +
	"Keep one such service, with one voter and one replica, or start from deploy/compose.yaml (docs/reference/compose.md)"

const modeVariable = "CHANCERY_KAFKA_ENV"

var securityKey = regexp.MustCompile(`^(advertised\.)?listener|^super\.users|(^|\.)(ssl|tls|sasl|security|authorizer|acl|principal)\.`)

// CompleteFromEnvironment is CompleteAll with the variables of Kafka's images, which win over the file and yield to the command line.
// It returns Options.Users.
func CompleteFromEnvironment(s *config.Settings, f AllFlags, environ []string) (users string, err error) {
	v := &variables{root: f.ContainerRoot}
	if err := addVariables(s, f, v, environ); err != nil {
		return "", err
	}
	if err := CompleteAll(s, f); err != nil {
		return "", err
	}
	// A directory that cannot be written is reported by checkDirs.
	if dir, _ := s.Get("metadata.log.dir"); clusterOf(dir) == "" && checkDir(dir) == nil {
		for _, mark := range []string{environmentMark, hostNameMark} {
			if err := os.WriteFile(filepath.Join(dir, mark), nil, 0o644); err != nil {
				return "", err
			}
		}
	}
	return v.users, nil
}

// addVariables reads the variables into v, and applies them to the settings s. It only reports them if none describes a broker, or if the
// data directory has a cluster that was created without them.
func addVariables(s *config.Settings, f AllFlags, v *variables, environ []string) error {
	dir, err := dataDir(s, f)
	mode := valueIn(environ, modeVariable)
	if err != nil || mode == "ignore" {
		return err
	}
	if mode != "" && mode != "read" {
		s.Ignored[modeVariable] = "expected read or ignore"
	}
	dir = filepath.Join(dir, metadataFolder)
	if placed, ok := s.Get("metadata.log.dir"); ok && (!f.DirGiven || s.Where("metadata.log.dir") == "--set") {
		dir = placed
	}
	if err := v.read(environ, s); err != nil {
		return err
	}
	existing := clusterOf(dir) != ""
	if volume := v.volume(); volume != "" && !existing && s.Where("log.dir")+v.Where("log.dir") == "" {
		s.SetDefault("log.dirs", volume, "the volume of Kafka's image")
	}
	likeBitnami := v.bitnami || valueIn(environ, "ALLOW_PLAINTEXT_LISTENER") != ""
	if likeBitnami && v.root != "" && !f.KafkaListenGiven && (!existing || exists(dir, hostNameMark)) {
		if err := v.advertiseHostName(s); err != nil {
			return err
		}
	}
	switch {
	case !v.ofBroker:
		return applyVariables(s, f, v, existing, "no other variable describes a broker, so it may be meant for a client; "+
			"to apply it, add one such as KAFKA_NODE_ID=1")
	case existing && !exists(dir, environmentMark) && mode != "read":
		return applyVariables(s, f, v, existing, "the cluster was restored, or created by a release that did not read it; "+
			"set CHANCERY_KAFKA_ENV to read or ignore")
	case existing:
		s.SetDefault("node.id", metaProperty(dir, "node.id"), dir)
		s.SetDefault("cluster.id", clusterOf(dir), dir)
	}
	if err := v.checkOneBroker(); err != nil {
		return err
	}
	before := configdef.NewNode(s.Map())
	// Variables that only advertise listeners also get listeners on the same ports, unless the settings have their own. They get them
	// even then if they ask for security that those listeners lack.
	secures := isSecured(v.Node()) && !anySecured(before, configdef.Listeners.Of(before))
	if advertised, ok := v.Get("advertised.listeners"); ok && (secures || !configdef.Listeners.IsSet(before)) {
		v.SetDefault("listeners", listenerHost.ReplaceAllString(advertised, "://:"), v.Where("advertised.listeners"))
	}
	if err := v.translate(); err != nil {
		return err
	}
	if err := applyVariables(s, f, v, existing, ""); err != nil {
		return err
	}
	return checkStillSecured(before, s.Node())
}

// checkOneBroker refuses variables that describe one of several processes, and names all that have to change.
func (v *variables) checkOneBroker() error {
	n := v.Node()
	var remove []string
	for _, key := range []configdef.BrokerKey[[]string]{configdef.ControllerQuorumVoters, configdef.ControllerQuorumBootstrapServers} {
		if len(key.Of(n)) > 1 {
			remove = append(remove, v.Where(string(key)))
		}
	}
	if slices.Equal(configdef.ProcessRoles.Of(n), []string{"controller"}) {
		return fmt.Errorf("%s asks for a controller alone, so remove this service: %s", v.Where("process.roles"), oneBrokerHint)
	}
	several := func(key configdef.BrokerKey[int]) bool { return key.IsSet(n) && key.Of(n) > 1 }
	if len(remove) == 0 && !several(configdef.OffsetsTopicReplicationFactor) {
		return nil
	}
	for _, key := range []configdef.BrokerKey[int]{
		configdef.OffsetsTopicReplicationFactor, configdef.DefaultReplicationFactor, configdef.MinInsyncReplicas,
		configdef.TransactionStateLogReplicationFactor, configdef.TransactionStateLogMinISR,
		configdef.ShareCoordinatorStateTopicReplicationFactor, configdef.ShareCoordinatorStateTopicMinISR,
	} {
		if several(key) {
			remove = append(remove, v.Where(string(key)))
		}
	}
	return fmt.Errorf("the KAFKA_ variables name several voters or replicas, but %s. In the service that you keep, remove %s",
		oneBrokerHint, strings.Join(remove, ", "))
}

// checkStillSecured keeps variables, which may be left over in a shell, from opening what the file or the command line secures.
func checkStillSecured(before, after *configdef.Node) error {
	if !anySecured(before, configdef.Listeners.Of(before)) {
		return nil
	}
	for _, l := range configdef.Listeners.Of(after) {
		wasOpen := func(old string) bool {
			return listenerName(old) == listenerName(l) && !anySecured(before, []string{old})
		}
		if !anySecured(after, []string{l}) && !slices.ContainsFunc(configdef.Listeners.Of(before), wasOpen) {
			return fmt.Errorf("the KAFKA_ variables would open the listener %s of a cluster that its other settings secure; "+
				"unset them, or set CHANCERY_KAFKA_ENV=ignore", l)
		}
	}
	return nil
}

// applyVariables sets each variable or says why not: in a warning, or in an error if it secures the cluster. existing means that the data
// directory has a cluster already. If unread is not empty, no variable is set, and unread is the reason.
func applyVariables(s *config.Settings, f AllFlags, v *variables, existing bool, unread string) error {
	maps.Copy(s.Ignored, v.Ignored)
	var errs []error
	secured := v.misspelled || v.ofBroker && isSecured(v.Node())
	for _, key := range slices.Sorted(maps.Keys(v.Map())) {
		value, _ := v.Get(key)
		known := configdef.KnownBrokerName(key)
		reason := unread
		switch {
		case s.Map()[key] == value:
			continue
		case v.ofBroker && unread != "": // The reason stays unread, even for an unknown key.
		case !known:
			reason = cmp.Or(adviceFor(key), s.CheckKey(key, value).Error())
		case unread != "":
		case s.Where(key) == "--set", strings.Contains(key, "log.dir") && f.DirGiven,
			key == "advertised.listeners" && f.KafkaListenGiven && !secured:
			reason = "the command line overrides " + key
		case existing && (strings.Contains(key, "log.dir") || key == "node.id" || key == "cluster.id"):
			reason = "the cluster exists already, and keeps its directories and ids"
		default:
			s.Set(key, value, v.Where(key))
			errs = append(errs, s.Resolve(key))
			continue
		}
		if secured && (securityKey.MatchString(key) || key == "client.users" && unread != "") && !strings.HasPrefix(key, "zookeeper.") {
			errs = append(errs, fmt.Errorf("%s is a security setting that cannot be applied (%s); correct it, or remove it to start without it",
				v.Where(key), reason))
		}
		s.Ignored[v.Where(key)] = reason
	}
	return errors.Join(errs...)
}

// isSecured reports whether settings ask for TLS, logins or ACLs. Bitnami's users do so unless listeners say otherwise.
func isSecured(n *configdef.Node) bool {
	return anySecured(n, configdef.Listeners.Of(n)) || anySecured(n, configdef.AdvertisedListeners.Of(n)) ||
		configdef.AuthorizerClassName.IsSet(n) || (n.Sets("client.users") || n.Sets("client.users.file")) && !configdef.Listeners.IsSet(n)
}

func anySecured(n *configdef.Node, listeners []string) bool {
	protocols := configdef.SplitList(strings.ToUpper(configdef.ListenerSecurityProtocolMap.Of(n)))
	return slices.ContainsFunc(listeners, func(l string) bool {
		protocol := listenerName(l)
		for _, pair := range protocols {
			if name, mapped, _ := strings.Cut(pair, ":"); strings.TrimSpace(name) == listenerName(l) {
				protocol = mapped
			}
		}
		return strings.Contains(protocol, "SSL") || strings.Contains(protocol, "SASL")
	})
}

func listenerName(listener string) string { return strings.ToUpper(strings.Split(listener, "://")[0]) }
