package plan

import (
	"fmt"
	"maps"
	"net/netip"
	"path"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/base/properties"
	"chancery.example/chancery.git/services/cluster/config"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/nodepool"
)

// This file writes the properties file of each process. It has four layers, of which a later one replaces an earlier one: the wiring
// (the process's id, ports and peers), the defaults for production, the cluster's settings in ClusterFile, and those of the process's
// machine.

const (
	controllerd  = "controllerd"
	storaged     = "storaged"
	coordinatord = "coordinatord"
	tiering      = "tiering"
	mirroring    = "mirroring"
	gateway      = "gateway"
)

type service struct {
	name                string
	grpcPort, adminPort int
	// least is how many processes a cluster must have.
	least int
}

// services are in the order of a rolling restart. Their ports are those of the packaged files.
var services = []service{
	{controllerd, controllerPort, 9640, replicas},
	{storaged, 9091, 9641, replicas},
	{coordinatord, 9095, 9642, 1},
	{tiering, 9094, 9643, 0},
	{mirroring, 9096, 9646, 0},
	{gateway, 0, gatewayAdminPort, 1},
}

func serviceOf(name string) service {
	return services[slices.IndexFunc(services, func(s service) bool { return s.name == name })]
}

const (
	controllerPort   = 9090
	quorumPort       = 9093
	gatewayAdminPort = 9644
)

// listener is a Kafka listener with the console and the registry that belong to it.
type listener struct {
	name                                             string
	port, firstBrokerPort, consolePort, registryPort int
}

var (
	operators = listener{"SASL_SSL", 9097, 9300, 9680, 9681}
	tenants   = listener{"TENANTS", 9098, 9400, 9690, 9682}
)

// A listener has a port for each storage node. The longer range ends where the next listener's begins.
const usualBrokerPorts, mostBrokerPorts = 50, 100

func (l listener) brokerPorts(count int) string {
	return fmt.Sprintf("%d-%d", l.firstBrokerPort, l.firstBrokerPort+count-1)
}

func (l listener) has(port, brokerPorts int) bool {
	return port == l.port || port == l.consolePort || port == l.registryPort || l.firstBrokerPort <= port && port < l.firstBrokerPort+brokerPorts
}

// brokerPortsFor returns the length of the ranges in the next state. They never shrink, because a node keeps its port.
func (s *state) brokerPortsFor(c Cluster) int {
	isLong := func(file string) bool {
		return strings.Contains(s.Settings[file][brokerPortsKey], operators.brokerPorts(mostBrokerPorts))
	}
	if len(c.hostsOf(storaged)) > usualBrokerPorts || slices.ContainsFunc(sortedKeys(s.Settings), isLong) {
		return mostBrokerPorts
	}
	return usualBrokerPorts
}

const brokerPortsKey, votersKey = "broker.ports", "controller.quorum.voters"

func eachListener(text func(listener) string) string { return text(operators) + "," + text(tenants) }

// derivedKeys are those that the operator cannot set. Any other setting replaces the line that init would write.
const derivedKeys = `node.id node.pool broker.id broker.rack controller.quorum.voters controller.quorum.listener controller.quorum.bootstrap.servers
	grpc.listeners advertised.grpc.listeners admin.listeners cluster.ssl.* listeners advertised.listeners listener.security.protocol.map
	broker.ports tenant.listener.names console.listener* schema.registry.listener* console.session.secret authorizer.class.name
	scram.bootstrap.users.file recovery.points.key.file remote.log.storage.system.enable remote.log.storage.manager.impl.prefix rsm.config.dir.path`

// process is a service on a machine.
type process struct {
	service
	Machine
}

func (p process) file() string { return Process{Host: p.Host, Service: p.name}.File() }

func (c Cluster) processes() (all []process) {
	for _, s := range services {
		for _, m := range c.Machines {
			if m.runs(s.name) {
				all = append(all, process{s, m})
			}
		}
	}
	return all
}

// settingsOf returns a process's file. Its machine's lines replace those that its service has everywhere.
func (s *state) settingsOf(p process, shared map[string]Settings) Settings {
	own := s.wiringOf(p)
	maps.Copy(own, shared[p.name])
	maps.Copy(own, s.Cluster.byService(p.Settings)[p.name])
	return own
}

// byService sorts settings into the services' files. Later layers replace earlier ones.
func (c Cluster) byService(layers ...Settings) map[string]Settings {
	files := map[string]Settings{}
	for _, s := range services {
		files[s.name] = Settings{}
	}
	for _, layer := range layers {
		for key, value := range layer {
			for _, name := range c.filesFor(key).Names() {
				files[name][key] = value
			}
		}
	}
	return files
}

func (c Cluster) defaults(consoleSecret string) Settings {
	s := Settings{
		"default.replication.factor": fmt.Sprint(replicas),
		"min.insync.replicas":        fmt.Sprint(replicas - 1),
		"quota.scope":                "cluster",
		"authorizer.class.name":      "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users":                "User:" + superUser,
		"sasl.enabled.mechanisms":    "SCRAM-SHA-512,SCRAM-SHA-256",
		"scram.bootstrap.users.file": InstallDir + usersFile,
		listenerKeyStoreKey:          InstallDir + listenerKeyStore,
		"connections.max.reauth.ms":  "3600000",
		"connection.max.age.ms":      "600000",
		"shutdown.delay.ms":          "30000",
		"console.session.secret":     consoleSecret,
		"metadata.log.dir":           "data/controllerd",
		"log.dirs":                   "data/storaged",
		"mirroring.credentials.dir":  InstallDir + credentialsDir,
	}
	if c.hasBucket() {
		s["remote.log.storage.system.enable"] = "true"
		s["remote.log.storage.manager.class.name"] = "s3"
		s[RegionKey] = "us-east-1" // for stores without regions
		s["recovery.points.enable"] = "true"
		s["recovery.points.key.file"] = InstallDir + recoveryKeyName
	}
	return s
}

// filesFor returns the services whose files get a key. A secret goes only where it is used.
func (c Cluster) filesFor(key string) configdef.Services {
	scope := configdef.ScopeOf(key)
	switch {
	case scope.Kind == configdef.ClusterScope:
		return configdef.AllServices
	case configdef.Matches("rsm.config.* remote.log.storage.manager.*", key) && !c.isRestored():
		return configdef.Tiering
	case key == proxySourcesKey:
		return configdef.Gateway
	case scope.ReadBy == 0: // The check of the files says what is wrong with it.
		return configdef.AllServices
	case scope.ReadBy == configdef.Gateway|configdef.Controllerd: // These controllers have no Kafka listener.
		return configdef.Gateway | scope.Files
	}
	return scope.ReadBy
}

// wiringOf returns a process's identity and addresses.
func (s *state) wiringOf(p process) Settings {
	own := Settings{
		"cluster.ssl.keystore.location":   InstallDir + keyStoreOf(p.name),
		"cluster.ssl.truststore.location": InstallDir + trustStore,
		"admin.listeners":                 hostPort(ifLoopback(p.Host), p.adminPort),
	}
	if p.Zone != "" {
		own["broker.rack"] = p.Zone
	}
	if id, ok := s.IDs[p.file()]; ok {
		own["node.id"] = fmt.Sprint(id)
	}
	if pool := p.poolOf(p.name); pool != nodepool.Default {
		own[poolKey] = pool.String()
	}
	if p.name == storaged && p.Joined {
		own[joinKey] = InstallDir + path.Base(gatewayOn(p.Host).File())
	}
	if p.name == gateway {
		maps.Copy(own, listenersOf(ifIP(p.Host), s.Cluster.entranceOf(p.Pool).Address, s.BrokerPorts))
	} else {
		own["grpc.listeners"] = hostPort(ifIP(p.Host), p.grpcPort)
		own["advertised.grpc.listeners"] = hostPort(p.Host, p.grpcPort)
	}
	if p.name == controllerd && slices.Contains(s.FirstVoters, s.voter(s.member(p))) {
		own[votersKey] = strings.Join(s.FirstVoters, ",")
		return own
	}
	if p.name == controllerd {
		own["controller.quorum.listener"] = hostPort(p.Host, quorumPort)
	}
	var controllers []string
	for _, host := range s.Cluster.hostsOf(controllerd) {
		controllers = append(controllers, hostPort(host, controllerPort))
	}
	slices.Sort(controllers) // Reordering the machines restarts nothing.
	own["controller.quorum.bootstrap.servers"] = strings.Join(controllers, ",")
	return own
}

func listenersOf(bind, address string, brokerPorts int) Settings {
	names := eachListener(func(l listener) string { return l.name })
	return Settings{
		"listeners":                      eachListener(func(l listener) string { return l.name + "://" + hostPort(bind, l.port) }),
		"advertised.listeners":           eachListener(func(l listener) string { return l.name + "://" + hostPort(address, l.port) }),
		"listener.security.protocol.map": eachListener(func(l listener) string { return l.name + ":SASL_SSL" }),
		brokerPortsKey:                   eachListener(func(l listener) string { return l.name + ":" + l.brokerPorts(brokerPorts) }),
		"tenant.listener.names":          tenants.name,
		"console.listeners":              eachListener(func(l listener) string { return "https://" + hostPort(bind, l.consolePort) }),
		"console.listener.names":         names,
		"schema.registry.listeners":      eachListener(func(l listener) string { return "https://" + hostPort(bind, l.registryPort) }),
		"schema.registry.listener.names": names,
	}
}

// ifIP returns the host to listen on. For a name that is all interfaces, because many systems resolve their own name to loopback.
func ifIP(host string) string {
	if _, err := netip.ParseAddr(host); err != nil {
		return ""
	}
	return host
}

// ifLoopback returns the host of a port for all interfaces. Machines such as 127.0.0.2 share theirs, so each keeps to its address.
func ifLoopback(host string) string {
	if ip, err := netip.ParseAddr(host); err == nil && ip.IsLoopback() {
		return host
	}
	return ""
}

func bracketed(host string) string {
	if strings.Contains(host, ":") {
		return "[" + host + "]"
	}
	return host
}

func hostPort(host string, port int) string { return fmt.Sprintf("%s:%d", bracketed(host), port) }

// IsGenerated reports whether a file is one of a folder, and not the package's or the operator's own.
func IsGenerated(data []byte) bool { return strings.HasPrefix(string(data), config.InitHeader) }

const generatedHeader = config.InitHeader + " To change it, edit " + ClusterFile + " and run that again.\n"

func (s Settings) encode() []byte { return []byte(generatedHeader + properties.Encode(s)) }
