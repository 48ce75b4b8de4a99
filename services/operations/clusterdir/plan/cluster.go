package plan

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"chancery.example/chancery.git/services/access/mtls/certs"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/spelling"
	"chancery.example/chancery.git/services/base/yamlsyntax"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/nodepool"
)

// Cluster is what the operator writes into ClusterFile.
type Cluster struct {
	// Address is the load balancer's host.
	Address string `yaml:"address" json:"address"`
	// Balancers are the hosts that run HAProxy with the folder's file. Nil stands for Address, unless somebody else manages that.
	Balancers *[]string `yaml:"balancers,omitempty" json:"balancers,omitempty"`
	// Pools are those beside the default one.
	Pools    map[nodepool.Name]Pool `yaml:"pools,omitempty" json:"pools,omitempty"`
	Machines []Machine              `yaml:"machines" json:"machines"`
	Settings Settings               `yaml:"settings" json:"settings"`
}

// Machine is a host that runs at most one process of each service.
type Machine struct {
	Host     string        `yaml:"host" json:"host"`
	Zone     string        `yaml:"zone,omitempty" json:"zone,omitempty"`
	Pool     nodepool.Name `yaml:"pool,omitempty" json:"pool,omitempty"`
	Services []string      `yaml:"services,flow" json:"services"`
	// Joined runs the gateway in the storage node's process.
	Joined   bool     `yaml:"joined,omitempty" json:"joined,omitempty"`
	Settings Settings `yaml:"settings,omitempty" json:"settings,omitempty"`
}

// Settings are the keys and values of a properties file.
type Settings map[string]string

// The keys that say where the bucket is. A cluster with a bucket has tiered storage and recovery points.
const (
	BucketKey   = "rsm.config.bucket"
	RegionKey   = "rsm.config.region"
	EndpointKey = "rsm.config.endpoint"
)

// replicas is how many storage nodes and controllers it takes to survive the loss of one.
const replicas = 3

var (
	validKey = regexp.MustCompile(`^[\w.-]+$`)
	// mistypedIP is a valid DNS name by its syntax.
	mistypedIP = regexp.MustCompile(`^[\d.]+$`)
)

// NewCluster spreads the services over hosts, which take the zones in turn.
func NewCluster(address string, hosts, zones []string, settings Settings) (Cluster, error) {
	c := Cluster{Address: address, Settings: Settings{"log.retention.ms": "7d"}}
	if settings["log.retention.hours"] != "" || settings["log.retention.minutes"] != "" {
		clear(c.Settings) // The finer unit would win.
	}
	maps.Copy(c.Settings, settings)
	if len(zones) > len(hosts) {
		return c, fmt.Errorf("there are %d zones for %d machines: expected a machine in each zone", len(zones), len(hosts))
	}
	for i, host := range hosts {
		m := Machine{Host: host, Services: []string{storaged, coordinatord, gateway}}
		if len(zones) > 0 {
			m.Zone = strings.TrimSpace(zones[i%len(zones)])
		}
		if c.hasBucket() {
			m.Services = append(m.Services, tiering)
		}
		c.Machines = append(c.Machines, m)
	}
	c.placeControllers()
	return c, c.validate()
}

// placeControllers gives a zone a second controller only when each zone has one.
func (c Cluster) placeControllers() {
	inZone := map[string]int{}
	for round := range replicas {
		for i, m := range c.Machines {
			if inZone[m.Zone] == round && !m.runs(controllerd) && len(c.hostsOf(controllerd)) < replicas {
				c.Machines[i].Services = slices.Insert(m.Services, 0, controllerd)
				inZone[m.Zone]++
			}
		}
	}
}

const clusterFileHeader = `# Edit this file, and run 'chancery deploy --dir DIR'. 'chancery runbook jobs' explains it.
# The services are controllerd, storaged, coordinatord, gateway, tiering and mirroring.
# A machine can have settings of its own, such as log.dirs. With 'joined: true', its storaged and gateway share one process.
`

func (c Cluster) encode() ([]byte, error) {
	text := bytes.NewBufferString(clusterFileHeader)
	encoder := yaml.NewEncoder(text)
	encoder.SetIndent(2)
	err := encoder.Encode(c)
	return text.Bytes(), err
}

func parseCluster(text []byte) (c Cluster, err error) {
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	decoder.KnownFields(true)
	err = decoder.Decode(&c)
	_, isMisplaced := errors.AsType[*yaml.TypeError](err)
	switch {
	case errors.Is(err, io.EOF):
		return c, errors.New("it is empty: restore it from your backup")
	case err != nil && strings.Contains(err.Error(), "unknown anchor"): // The error has the value, which may be a secret.
		return c, errors.New("a value begins with *: put it in quotes")
	case err != nil && !isMisplaced:
		line, message := yamlsyntax.Explain(text, err)
		return c, fmt.Errorf("line %d: %s", line, message)
	case err != nil:
		return c, fmt.Errorf("%s\nexpected address, pools (each with address), machines (each with host, zone, pool, services, joined and settings), "+
			"and settings as 'key: value'; write a setting's list as one text with commas", suggestKeys(err.Error()))
	}
	if err := decoder.Decode(new(any)); !errors.Is(err, io.EOF) {
		return c, errors.New("there is a second document: remove the line ---")
	}
	return c, c.validate()
}

var unknownField = regexp.MustCompile(`field (.*) not found in type \S+`)

// suggestKeys replaces the library's words for an unknown key, which name our types.
func suggestKeys(message string) string {
	return unknownField.ReplaceAllStringFunc(message, func(found string) string {
		key := unknownField.FindStringSubmatch(found)[1]
		near := spelling.Nearest(strings.ToLower(key), strings.Fields("address balancers pools machines settings host zone pool services joined"))
		if near == "" || near == key {
			return fmt.Sprintf("the key %.100q does not belong here; check its indentation", key)
		}
		return fmt.Sprintf("unknown key %.100q, did you mean %s?", key, near)
	})
}

func (c Cluster) hasBucket() bool { return c.Settings[BucketKey] != "" }

const restoreNodesKey = "recovery.restore.nodes"

// restoreNodes is 0 for a value that is no number, which the check of the files refuses.
func (c Cluster) restoreNodes() int {
	nodes, _ := strconv.Atoi(strings.TrimSpace(c.Settings[restoreNodesKey]))
	return nodes
}

func (c Cluster) isRestored() bool { return c.restoreNodes() > 0 }

func (m Machine) runs(service string) bool { return slices.Contains(m.Services, service) }

func (c Cluster) hosts() []string {
	return lists.Map(c.Machines, func(m Machine) string { return m.Host })
}

func (c Cluster) hostsOf(service string) (hosts []string) {
	for _, m := range c.Machines {
		if m.runs(service) {
			hosts = append(hosts, m.Host)
		}
	}
	return hosts
}

func (c Cluster) validate() error {
	if err := c.entrances()[0].validate(); err != nil {
		return err
	}
	for i, m := range c.Machines {
		if err := m.validate(c.Machines[:i]); err != nil {
			return fmt.Errorf("machine %q: %w", m.Host, err)
		}
	}
	if err := c.validatePools(); err != nil {
		return err
	}
	for _, s := range services {
		where := ""
		if len(c.Pools) > 0 && hasPools(s.name) {
			where = " without a pool"
		}
		if n := len(c.hostsIn(nodepool.Default, s.name)); n < s.least {
			return fmt.Errorf("%s runs on %d of the machines%s: expected at least %d", s.name, n, where, s.least)
		}
	}
	if n := len(c.hostsOf(storaged)); n > mostBrokerPorts {
		return fmt.Errorf("storaged runs on %d machines, but the gateways have only %d ports to give each one its own address: "+
			"use fewer and larger nodes, or files of your own with a longer %s (docs/production/by-hand.md)", n, mostBrokerPorts, brokerPortsKey)
	}
	for _, key := range []string{"default.replication.factor", "min.insync.replicas"} {
		replicas, _ := strconv.Atoi(c.Settings[key]) // The check of the files refuses what is no number.
		if nodes := len(c.hostsIn(nodepool.Default, storaged)); replicas > nodes {
			return fmt.Errorf("%s is %d, but there are only %d storage nodes", key, replicas, nodes)
		}
	}
	switch hasTiering := len(c.hostsOf(tiering)) > 0; {
	case strings.Contains(c.Settings[BucketKey], "://"):
		return fmt.Errorf("%s is %s: expected only the bucket's name", BucketKey, c.Settings[BucketKey])
	case c.hasBucket() && !hasTiering:
		return errors.New("there is a bucket, but no machine runs tiering: add it to the services of two or more")
	case c.hasBucket() && c.Settings[RegionKey] == "" && c.Settings[EndpointKey] == "":
		return errors.New("the bucket needs " + RegionKey + " (--region), or " + EndpointKey + " (--endpoint) if it is not in Amazon S3")
	case hasTiering && !c.hasBucket():
		return errors.New("a machine runs tiering, but there is no bucket: add " + BucketKey + " to the settings")
	}
	return c.Settings.validate()
}

func (m Machine) validate(earlier []Machine) error {
	if err := checkHost(m.Host); err != nil {
		return err
	}
	sameName := func(name string) bool { return canonicalHost(name) == canonicalHost(m.Host) }
	switch {
	case slices.ContainsFunc([]string{ClusterFile, secretsDir, filesDir, credentialsDir, ClientFile}, sameName), anyHAProxyFile.MatchString(canonicalHost(m.Host)):
		return errors.New("the folder needs that name itself; use the machine's full name or its IP address")
	case slices.ContainsFunc(earlier, func(other Machine) bool { return sameName(other.Host) }):
		return errors.New("it is listed twice")
	case len(earlier) > 0 && (earlier[0].Zone == "") != (m.Zone == ""):
		return errors.New("expected a zone for all machines, or for none")
	case len(m.Services) == 0:
		return fmt.Errorf("it has no services: expected some of %s", configdef.AllServices)
	}
	for _, name := range m.Services {
		if !slices.Contains(configdef.AllServices.Names(), name) {
			return fmt.Errorf("unknown service %q: expected some of %s", name, configdef.AllServices)
		}
	}
	if err := m.validateJoined(); err != nil {
		return err
	}
	for _, key := range sortedKeys(m.Settings) {
		kind := configdef.ScopeOf(key).Kind
		if kind == configdef.ClusterScope || kind == configdef.ComparedScope || key == EndpointKey || key == restoreNodesKey {
			return fmt.Errorf("%s must be the same everywhere: move it to the cluster's settings", key)
		}
	}
	return m.Settings.validate()
}

func (s Settings) validate() error {
	for _, key := range sortedKeys(s) {
		switch {
		case !validKey.MatchString(key):
			return fmt.Errorf("setting %q: expected a key such as log.retention.ms", key)
		case key == joinKey:
			return fmt.Errorf("%s cannot be set: write 'joined: true' beside the machine's services", key)
		case configdef.Matches(derivedKeys, key):
			return fmt.Errorf("%s cannot be set, because init derives it and the other files depend on it", key)
		}
	}
	return nil
}

func canonicalHost(host string) string {
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip.String()
	}
	return strings.ToLower(host)
}

// checkHost also makes a host safe as a folder's name, and as a word of a shell or of HAProxy.
func checkHost(host string) error {
	wrong := errors.New("expected a host name or an IP address that others can dial, without a port or brackets")
	ip, err := netip.ParseAddr(host)
	switch {
	case certs.Options{Hosts: []string{host}}.Validate() != nil, strings.ContainsAny(host[:1], "*-"), ip.IsUnspecified():
		return wrong
	case err != nil && mistypedIP.MatchString(host):
		return wrong
	}
	return nil
}

func sortedKeys[M ~map[string]V, V any](all ...M) (keys []string) {
	for _, m := range all {
		keys = slices.AppendSeq(keys, maps.Keys(m))
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}
