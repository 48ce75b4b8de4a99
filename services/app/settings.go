package app

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/cluster/config"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/rpc/transport"
	"chancery.example/chancery.git/tiering"
)

// This file checks, before a process starts, that its settings and directories will do for its target: the service that it runs, or All.
// It also fills in the defaults with which 'chancery all' runs without a properties file.

// needed are the keys that a target cannot do without, and what to set where one is missing.
var needed = map[Target]map[string]string{
	All:          {"log.dirs": "a directory, as with --data", "metadata.log.dir": "a directory, as with --data"},
	Gateway:      {"controller.quorum.bootstrap.servers": bootstrapHint},
	Storaged:     {"controller.quorum.bootstrap.servers": bootstrapHint, "grpc.listeners": grpcHint, "log.dirs": "one or more directories"},
	Controllerd:  {"grpc.listeners": grpcHint, "metadata.log.dir": "a directory"},
	Coordinatord: {"controller.quorum.bootstrap.servers": bootstrapHint, "grpc.listeners": grpcHint},
	Tiering:      {"controller.quorum.bootstrap.servers": bootstrapHint, "grpc.listeners": grpcHint},
	Mirroring:    {"controller.quorum.bootstrap.servers": bootstrapHint, "grpc.listeners": grpcHint},
}

const (
	bootstrapHint = "the controllers' addresses for other services (their grpc.listeners), such as ctl1:9090,ctl2:9090"
	grpcHint      = "an address that other services can dial, such as 10.0.0.7:9090"
)

// AllFlags are the flags of a process that runs everything, and whether they were given or are the defaults.
type AllFlags struct {
	Dir              string
	DirGiven         bool
	KafkaListen      string
	KafkaListenGiven bool
	// ContainerRoot is the root directory of the container that the process runs in; empty outside of one.
	ContainerRoot string
}

// The origins of the settings that `chancery all` fills in.
const (
	dataFlag   = "--data"
	listenFlag = "--kafka-listen"
	allDefault = "default of chancery all"
)

// CompleteAll completes the settings of a process that runs everything. A flag that is given wins over the properties
// file, and a single setting of the command line over the flag.
func CompleteAll(s *config.Settings, f AllFlags) error {
	if _, _, err := net.SplitHostPort(f.KafkaListen); err != nil {
		return fmt.Errorf("--kafka-listen %s: expected host:port, such as 127.0.0.1:9092", f.KafkaListen)
	}
	if f.Dir == "" {
		return errors.New("--data is empty: expected a directory for all data")
	}
	dir, err := dataDir(s, f)
	if err != nil {
		return err
	}
	logs := filepath.Join(f.Dir, logsFolder)
	metadata := filepath.Join(dir, metadataFolder)
	for key, path := range map[string]string{"log.dirs": logs, "metadata.log.dir": metadata} {
		if where := s.Where(key); where == "" || f.DirGiven && where != "--set" {
			if given, ok := s.Get(key); ok && given != path {
				s.Ignored[where] = dataFlag + " changes " + key + " to " + path
			}
			s.Set(key, path, dataFlag)
		}
	}
	if err := completeListeners(s, f); err != nil {
		return err
	}
	if len(configdef.ControllerQuorumVoters.Of(s.Node())) > 1 {
		s.Ignored[s.Where("controller.quorum.voters")] = "controller.quorum.voters names several voters, but " + oneBrokerHint
	}
	s.SetDefault("node.id", cmp.Or(s.Map()[string(configdef.BrokerID)], "1"), allDefault)
	s.SetDefault("console.listeners", "auto", allDefault)
	s.SetDefault("log.level", "warn", allDefault)
	for _, key := range []string{
		"offsets.topic.replication.factor", "transaction.state.log.replication.factor", "transaction.state.log.min.isr",
		"share.coordinator.state.topic.replication.factor", "share.coordinator.state.topic.min.isr",
		"rlmm.config.remote.log.metadata.topic.replication.factor", "rlmm.config.remote.log.metadata.topic.min.isr",
	} {
		s.SetDefault(key, "1", allDefault)
	}
	s.SetDefault("mirroring.credentials.dir", filepath.Join(dir, credentialsFolder), allDefault)
	if err := completeStore(s, dir); err != nil {
		return err
	}
	if _, ok := s.Get("admin.listeners"); !ok {
		s.Set("admin.listeners", freeAdminAddress(), allDefault)
	}
	return s.Check()
}

// completeListeners lets --kafka-listen replace open listeners, or move one that is secured.
func completeListeners(s *config.Settings, f AllFlags) error {
	n := s.Node()
	where := s.Where("listeners")
	if where == "" && f.ContainerRoot != "" && !f.KafkaListenGiven {
		s.Set("listeners", "PLAINTEXT://:9092", allDefault)
		s.SetDefault("advertised.listeners", "PLAINTEXT://localhost:9092", allDefault)
	}
	s.SetDefault("listeners", "PLAINTEXT://"+f.KafkaListen, listenFlag)
	if where == "--set" && f.KafkaListenGiven {
		s.Ignored[listenFlag] = "--set listeners overrides it"
	}
	if where == "" || where == "--set" || !f.KafkaListenGiven {
		return nil
	}
	ofControllers := configdef.SplitList(strings.ToUpper(s.Map()["controller.listener.names"]))
	ofClients := slices.DeleteFunc(configdef.Listeners.Of(n), func(l string) bool { return slices.Contains(ofControllers, listenerName(l)) })
	name := "PLAINTEXT"
	if secured := anySecured(n, ofClients); secured && len(ofClients) > 1 {
		return fmt.Errorf("%s cannot replace several listeners (%s) of which one is secured; leave the flag out", listenFlag, where)
	} else if secured {
		name = listenerName(ofClients[0])
	}
	s.Set("listeners", name+"://"+f.KafkaListen, listenFlag+" over "+where)
	s.Ignored[where] = listenFlag + " changes listeners to " + name + "://" + f.KafkaListen
	return nil
}

// completeStore defaults to a local directory if tiered storage is on and no store is selected. Beside a bucket that is a mistake.
// Releases up to 0.7 accepted it, and always created the directory, so a cluster that has one keeps it.
func completeStore(s *config.Settings, dir string) error {
	const class = "remote.log.storage.manager.class.name"
	node := s.Node()
	if !configdef.RemoteLogStorageSystemEnable.Of(node) {
		return nil
	}
	pathKey := configdef.RemoteLogStorageManagerImplPrefix.Of(node) + "dir.path"
	hasDirectory := node.Sets(pathKey) || exists(dir, remoteFolder)
	if !configdef.RemoteLogStorageManagerClassName.IsSet(node) && tiering.NamesBucket(s.Map()) && !hasDirectory {
		return fmt.Errorf("the settings name a bucket, but %s is not set: set it to s3 or minio to use the bucket, "+
			"or to dir to keep remote segments and recovery points in %s", class, filepath.Join(dir, remoteFolder))
	}
	s.SetDefault(class, "dir", allDefault)
	if configdef.RemoteLogStorageManagerClassName.Of(s.Node()) == "dir" {
		s.SetDefault(pathKey, filepath.Join(dir, remoteFolder), allDefault)
	}
	return nil
}

// adminAddress is where the admin port of `chancery all` is, unless it is set or taken.
const adminAddress = "127.0.0.1:9644"

// freeAdminAddress gives a second process on the machine another port; the line printed at the start says which.
func freeAdminAddress() string {
	l, err := net.Listen("tcp", adminAddress)
	if err != nil {
		return "127.0.0.1:0"
	}
	_ = l.Close()
	return adminAddress
}

// checkSettings says what a target misses.
func checkSettings(t Target, s *config.Settings) error {
	node := s.Node()
	var errs []error
	if configdef.NodeID.IsNull(node) && !t.stateless() {
		errs = append(errs, errors.New("node.id is not set: expected the number of this process among those of its service, such as 1"))
	}
	for key, hint := range needed[t] {
		if v, ok := s.Get(key); !ok || strings.TrimSpace(v) == "" {
			errs = append(errs, fmt.Errorf("%s is not set: expected %s", key, hint))
		}
	}
	if len(errs) > 0 {
		return errors.Join(errs...)
	}
	if err := checkPlaintext(t, node); err != nil {
		return err
	}
	if err := checkRecovery(t, node); err != nil {
		return err
	}
	if t == All || t == Tiering {
		return tiering.CheckSettings(s)
	}
	return nil
}

// checkDirs creates a target's directories, and says which cannot be used.
func checkDirs(t Target, s *config.Settings) error {
	node := s.Node()
	if t == All && s.Where("log.dirs") == dataFlag {
		if err := checkDefaultLogDir(node); err != nil {
			return err
		}
	}
	if t == All || t == Storaged {
		if err := checkLogDirs(configdef.LogDirs.Of(node), s.Where("log.dirs")); err != nil {
			return err
		}
	}
	if t == All || t == Controllerd {
		if err := checkDir(configdef.MetadataLogDir.Of(node)); err != nil {
			return unusableDir("metadata.log.dir", s.Where("metadata.log.dir"), err)
		}
	}
	if t == All {
		if err := markLogDirs(s); err != nil {
			return unusableDir("metadata.log.dir", s.Where("metadata.log.dir"), err)
		}
	}
	return nil
}

// checkLogDirs wants one log directory that works: a broken one among several only takes its partitions offline.
func checkLogDirs(dirs []string, where string) error {
	var errs []error
	for _, dir := range dirs {
		err := checkDir(dir)
		if err == nil {
			return nil
		}
		errs = append(errs, err)
	}
	return unusableDir("log.dirs", where, errors.Join(errs...))
}

func unusableDir(key, where string, err error) error {
	if vfs.IsFull(err) {
		return fmt.Errorf("%s (%s): the disk is full; grow the volume or delete other files (docs/runbooks/disk-full.md): %w", key, where, err)
	}
	return fmt.Errorf("%s (%s): %w; expected a directory that this user can write to", key, where, err)
}

// checkDir creates a directory if needed, and checks that it is writable.
func checkDir(dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	f, err := os.CreateTemp(dir, ".writable-")
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), os.Remove(f.Name()))
}

// bootstrapControllers are the addresses of controllers that are known from the start.
func bootstrapControllers(node *configdef.Node) ([]string, error) {
	addresses := configdef.ControllerQuorumBootstrapServers.Of(node)
	for _, a := range addresses {
		if _, _, err := transport.SplitAddress(a); err != nil {
			return nil, fmt.Errorf("controller.quorum.bootstrap.servers: %w", err)
		}
	}
	return addresses, nil
}

// dialable is the address at which other services reach this process.
func dialable(node *configdef.Node) (string, error) {
	if advertised := configdef.AdvertisedGRPCListeners.Of(node); len(advertised) > 0 {
		if err := checkDialable("advertised.grpc.listeners", advertised[0]); err != nil {
			return "", err
		}
		return advertised[0], nil
	}
	address := configdef.GRPCListeners.Of(node)[0]
	if err := checkDialable("grpc.listeners", address); err != nil {
		return "", fmt.Errorf("%w, or set advertised.grpc.listeners", err)
	}
	return address, nil
}

// checkDialable refuses addresses that only a listener can use.
func checkDialable(key, address string) error {
	host, port, err := transport.SplitAddress(address)
	if err != nil {
		return fmt.Errorf("%s: %w", key, err)
	}
	if strings.HasPrefix(address, "unix:") {
		return nil
	}
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() || port == 0 {
		return fmt.Errorf("%s: others cannot dial %s: name a host and a port", key, address)
	}
	return nil
}
