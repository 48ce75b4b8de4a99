package playground

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/kafka/nodepool"
)

// The playground sets these keys by itself.
const (
	consoleKey     = "console.listeners"
	registryKey    = "schema.registry.listeners"
	brokerPortsKey = "broker.ports"
)

// Config is the shape of a cluster.
type Config struct {
	// The number of processes of each service.
	Storage, Gateways, Controllers, Coordinators, Tiering, Mirroring int
	// LogDirs is how many log directories each storage node has; 0 means one.
	LogDirs int
	// Zones is the number of zones over which each service's processes are spread; 0 means that they have no broker.rack.
	Zones int
	// Dir holds everything that the cluster writes: a directory for each process, and the state file.
	Dir string
	// BasePort is the first of a range of ports: those of the Kafka listeners come first, in the order of the gateways.
	BasePort int
	// Binary is the program whose subcommands are the services.
	Binary string
	// Properties are passed to every process; settings derived from the cluster's shape take precedence.
	Properties map[string]string
	// Overrides are passed to every process and take precedence over everything else.
	Overrides map[string]string
	// Secure turns on TLS, SASL and ACLs for clients, and mutual TLS between the processes.
	Secure bool
	// Tenants gives each gateway a listener that tenants share, and turns ACLs on.
	Tenants bool

	secrets Secrets
}

// Validate checks the cluster's shape.
func (c Config) Validate() error {
	for _, n := range []struct {
		flag       string
		value, min int
	}{
		{"--storage", c.Storage, 1}, {"--gateways", c.Gateways, 1}, {"--controllers", c.Controllers, 1},
		{"--coordinators", c.Coordinators, 1}, {"--tiering", c.Tiering, 0}, {"--mirroring", c.Mirroring, 0}, {"--log-dirs", c.LogDirs, 0},
	} {
		if n.value < n.min {
			return fmt.Errorf("%s %d: must be at least %d", n.flag, n.value, n.min)
		}
	}
	if c.Zones < 0 || c.Zones > maxZones {
		return fmt.Errorf("--zones %d: must be between 0 and %d", c.Zones, maxZones)
	}
	if c.Controllers%2 == 0 {
		return fmt.Errorf("--controllers %d: must be odd, since an even number tolerates no more failures than the odd one below it", c.Controllers)
	}
	if c.Dir == "" {
		return errors.New("--data: must name a directory")
	}
	if last := c.BasePort + c.Ports() - 1; c.BasePort < 1 || last > 65535 {
		return fmt.Errorf("--base-port %d: the cluster needs %d consecutive ports between 1 and 65535", c.BasePort, c.Ports())
	}
	return nil
}

// Ports returns how many consecutive ports the cluster uses.
func (c Config) Ports() int {
	// Each process has an address for other services and one for administrators. Controllers have two more: for their quorum and for clients.
	return 2*(c.Storage+c.Coordinators+c.Tiering+c.Mirroring) + 4*c.Controllers + c.Gateways*c.PortsPerGateway()
}

// PortsPerGateway counts a gateway's admin port, its node.ports, and its Kafka listeners with their broker.ports.
func (c Config) PortsPerGateway() int {
	return 1 + c.Storage + c.listenersPerGateway()*(1+c.brokerPortsPerListener())
}

// The services, by the subcommands that run them.
const (
	serviceController  = "controllerd"
	serviceStorage     = "storaged"
	serviceCoordinator = "coordinatord"
	serviceTiering     = "tiering"
	serviceMirroring   = "mirroring"
	serviceGateway     = "gateway"
)

// The keys of a process's addresses.
const (
	addressKafka  = "kafka"
	addressGRPC   = "grpc"
	addressAdmin  = "admin"
	addressQuorum = "quorum"
	// addressController is the key of a controller's client listener.
	addressController = "controller"
	// addressKafkaMTLS is a secure gateway's listener for clients with certificates.
	addressKafkaMTLS = "kafka-mtls"
)

// controllerIDBase keeps the ids of controllers apart from those of storage nodes, which are the brokers that clients see.
const controllerIDBase = 1000

// processPlan is one process before it runs.
type processPlan struct {
	name       string
	service    string
	id         int
	zone       string
	pool       nodepool.Name
	dir        string
	addresses  map[string]string
	properties map[string]string
	// firstBrokerPort begins the ports that a gateway has for its broker.ports.
	firstBrokerPort int
}

func (p processPlan) configPath() string { return filepath.Join(p.dir, p.service+".properties") }

// layout hands out the cluster's ports, counting up from BasePort. The order of the calls in plan must not change, so that a cluster of the
// same shape has the same ports in every release.
type layout struct {
	Config
	usedPorts int
}

func (l *layout) nextAddress() string {
	l.usedPorts++
	return net.JoinHostPort("127.0.0.1", strconv.Itoa(l.BasePort+l.usedPorts-1))
}

// listen gives each process an address, and puts it into a property.
func (l *layout) listen(plans []processPlan, address, property, scheme string) {
	for _, p := range plans {
		p.addresses[address] = l.nextAddress()
		p.properties[property] = scheme + p.addresses[address]
	}
}

// one plans a process, such as storage-2, without its addresses.
func (l *layout) one(service, prefix string, number, idBase int, zone string) processPlan {
	name := fmt.Sprintf("%s-%d", prefix, number)
	p := processPlan{name: name, service: service, id: idBase + number, zone: zone, dir: filepath.Join(l.Dir, name),
		addresses: map[string]string{}, properties: map[string]string{"node.id": strconv.Itoa(idBase + number)}}
	if zone != "" {
		p.properties["broker.rack"] = zone
	}
	if service == serviceStorage {
		p.properties["log.dirs"] = logDirs(p.dir, l.LogDirs)
	}
	return p
}

func (l *layout) several(service, prefix string, n, idBase int) []processPlan {
	plans := make([]processPlan, n)
	for i := range plans {
		plans[i] = l.one(service, prefix, i+1, idBase, l.zoneOf(i+1))
	}
	return plans
}

// serve gives each process its address for other services, and its admin port.
func (l *layout) serve(plans ...processPlan) {
	l.listen(plans, addressGRPC, "grpc.listeners", "")
	l.listen(plans, addressAdmin, "admin.listeners", "")
}

// addListeners gives a gateway a port for each of the first storage nodes, and its listeners for certificates and zones. The nodes' ports are
// in node.ports, which every release that --binary can name knows, so that their addresses stay the same through an upgrade.
func (l *layout) addListeners(gateway processPlan, storage []processPlan) {
	var ports []string
	for _, node := range storage {
		_, port, _ := net.SplitHostPort(l.nextAddress())
		ports = append(ports, node.properties["node.id"]+":"+port)
	}
	gateway.properties["node.ports"] = strings.Join(ports, ",")
	if l.Secure {
		gateway.addresses[addressKafkaMTLS] = l.nextAddress()
	}
	if l.Zones > 0 {
		gateway.addresses[AddressKafkaZone] = l.nextAddress()
	}
}

// plan lays out the cluster. A graceful shutdown stops the processes in reverse order.
func plan(c Config, r resized) []processPlan {
	l := layout{Config: c}
	gateways := l.several(serviceGateway, "gateway", c.Gateways, 0)
	l.listen(gateways, addressKafka, "listeners", "PLAINTEXT://")
	controllers := l.several(serviceController, "controller", c.Controllers, controllerIDBase)
	for _, p := range controllers {
		p.addresses[addressQuorum] = l.nextAddress()
		p.properties["metadata.log.dir"] = filepath.Join(p.dir, "data")
	}
	storage := l.several(serviceStorage, "storage", c.Storage, 0)
	stateless := append(l.several(serviceCoordinator, "coordinator", c.Coordinators, 0), l.several(serviceTiering, "tiering", c.Tiering, 0)...)
	l.listen(slices.Concat(controllers, storage, stateless), addressGRPC, "grpc.listeners", "")
	l.listen(controllers, addressController, "listeners", "CONTROLLER://")
	l.listen(slices.Concat(controllers, storage, stateless, gateways), addressAdmin, "admin.listeners", "")
	for _, p := range gateways {
		l.addListeners(p, storage)
	}
	mirroring := l.several(serviceMirroring, "mirroring", c.Mirroring, 0)
	l.serve(mirroring...)
	l.serveTenants(gateways...)
	for i := range gateways {
		l.reserveBrokerPorts(&gateways[i])
	}
	for _, added := range r.Added {
		if added.Gateway {
			gateways = appendNew(gateways, l.addedGateway(added, storage[:c.Storage]))
			continue
		}
		p := l.one(serviceStorage, "storage", added.ID, 0, added.Zone)
		p.pool = added.Pool
		l.serve(p)
		storage = appendNew(storage, p)
	}
	storage = slices.DeleteFunc(storage, func(p processPlan) bool { return slices.Contains(r.Removed, p.id) })
	gateways = slices.DeleteFunc(gateways, func(p processPlan) bool { return slices.Contains(r.RemovedGateways, p.id) })
	addFrontEnds(c, gateways)

	all := slices.Concat(controllers, storage, stateless, mirroring, gateways)
	common := sharedProperties(c, controllers)
	for i := range all {
		completeProperties(c, &all[i], common)
	}
	keepPortsToFirst(all[len(all)-len(gateways):])
	return all
}

func (l *layout) addedGateway(added addedProcess, storage []processPlan) processPlan {
	p := l.one(serviceGateway, "gateway", added.ID, 0, added.Zone)
	p.pool = added.Pool
	l.listen([]processPlan{p}, addressKafka, "listeners", "PLAINTEXT://")
	l.listen([]processPlan{p}, addressAdmin, "admin.listeners", "")
	l.addListeners(p, storage)
	l.serveTenants(p)
	l.reserveBrokerPorts(&p)
	return p
}

// appendNew appends a process that was added to a running playground, unless the plans have its id already. That happens if storage-4 was
// added, and the playground is later started with --storage 4. The planned process then takes over the added one's pool.
func appendNew(plans []processPlan, added processPlan) []processPlan {
	if i := slices.IndexFunc(plans, func(p processPlan) bool { return p.id == added.id }); i >= 0 {
		plans[i].pool = added.pool
		return plans
	}
	return append(plans, added)
}

// addFrontEnds gives the first gateway the console, and all of them the schema registry, unless the user has settings for those.
func addFrontEnds(c Config, gateways []processPlan) {
	for i, p := range gateways {
		if _, ok := c.Properties[consoleKey]; !ok && i == 0 {
			p.properties[consoleKey] = "auto"
		}
		if _, ok := c.Properties[registryKey]; !ok {
			p.properties[registryKey] = "auto"
		}
	}
}

// keepPortsToFirst leaves an address that the user has set for the console or the schema registry to the first gateway, since only
// one process can listen there.
func keepPortsToFirst(gateways []processPlan) {
	for i, p := range gateways {
		for key, otherwise := range map[string]string{consoleKey: "", registryKey: "auto"} {
			if i > 0 && fixedPort.MatchString(p.properties[key]) {
				p.properties[key] = otherwise
			}
		}
	}
}

// fixedPort finds a listener with a port other than 0 in a list.
var fixedPort = regexp.MustCompile(`:[1-9]\d*/?\s*(,|$)`)

// addListener gives a gateway a listener whose name is not that of its protocol.
func (p *processPlan) addListener(name, protocol, address string) {
	const key = "listener.security.protocol.map"
	const usual = "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL"
	p.properties["listeners"] += "," + name + "://" + address
	p.properties[key] = cmp.Or(p.properties[key], usual) + "," + name + ":" + protocol
}

// completeProperties merges a process's properties. From the weakest to the strongest, the layers are the user's Properties, those common to
// the cluster, the process's own, and the user's Overrides.
func completeProperties(c Config, p *processPlan, common map[string]string) {
	maps.Copy(p.properties, secureProperties(c, p))
	if p.pool != nodepool.Default {
		p.properties["node.pool"] = p.pool.String()
	}
	addZoneListener(c, p)
	addTenantListener(c, p)
	addBrokerPorts(c, p)
	merged := map[string]string{}
	for _, layer := range []map[string]string{c.Properties, common, p.properties, c.Overrides} {
		maps.Copy(merged, layer)
	}
	defaultStore(merged, c.Dir)
	askForPlaintext(merged)
	if key := "mirroring.credentials.dir"; p.service == serviceMirroring {
		merged[key] = cmp.Or(merged[key], filepath.Join(c.Dir, "credentials"))
	}
	p.properties = merged
}

func logDirs(dir string, n int) string {
	dirs := []string{filepath.Join(dir, "data")}
	for i := 2; i <= n; i++ {
		dirs = append(dirs, filepath.Join(dir, fmt.Sprintf("data-%d", i)))
	}
	return strings.Join(dirs, ",")
}

// askForPlaintext lets a process with an authorizer start without certificates, which only a secure playground has.
func askForPlaintext(properties map[string]string) {
	const mode = "cluster.ssl.mode"
	hasCertificates := properties["cluster.ssl.keystore.location"] != "" || properties["cluster.ssl.truststore.location"] != ""
	if properties[authorizerKey] != "" && !hasCertificates {
		properties[mode] = cmp.Or(properties[mode], "plaintext")
	}
}

// defaultStore gives tiered storage a directory of the playground if it is on and no store is configured.
func defaultStore(properties map[string]string, dir string) {
	const class = "remote.log.storage.manager.class.name"
	if strings.EqualFold(properties["remote.log.storage.system.enable"], "true") && properties[class] == "" {
		path := cmp.Or(properties["remote.log.storage.manager.impl.prefix"], "rsm.config.") + "dir.path"
		properties[class], properties[path] = "dir", cmp.Or(properties[path], filepath.Join(dir, "remote"))
	}
}

// sharedProperties are the same for every process. The user's replication settings for internal topics take precedence.
func sharedProperties(c Config, controllers []processPlan) map[string]string {
	var voters, bootstrap []string
	for _, p := range controllers {
		voters = append(voters, p.properties["node.id"]+"@"+p.addresses[addressQuorum])
		bootstrap = append(bootstrap, p.addresses[addressGRPC])
	}
	shared := map[string]string{
		"controller.quorum.voters":            strings.Join(voters, ","),
		"controller.quorum.bootstrap.servers": strings.Join(bootstrap, ","),
		"controller.listener.names":           "CONTROLLER",
	}
	replicas := strconv.Itoa(min(3, c.Storage))
	minISR := strconv.Itoa(min(2, c.Storage))
	for key, value := range map[string]string{
		"offsets.topic.replication.factor":                 replicas,
		"transaction.state.log.replication.factor":         replicas,
		"transaction.state.log.min.isr":                    minISR,
		"share.coordinator.state.topic.replication.factor": replicas,
		"share.coordinator.state.topic.min.isr":            minISR,

		"rlmm.config.remote.log.metadata.topic.replication.factor": replicas,
		"rlmm.config.remote.log.metadata.topic.min.isr":            minISR,
	} {
		if _, ok := c.Properties[key]; !ok {
			shared[key] = value
		}
	}
	return shared
}
