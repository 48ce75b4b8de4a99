package plan

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"

	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/access/mtls/certs"
	"chancery.example/chancery.git/services/base/lists"
)

const (
	superUser           = "admin"
	listenerKeyStoreKey = "ssl.keystore.location"

	// These are in a machine's folder.
	trustStore       = "certs/ca.pem"
	listenerKeyStore = "certs/listener.pem"
	usersFile        = "scram-users"
)

func keyStoreOf(service string) string { return "certs/" + service + ".pem" }

// fileName is one that every script on the way to a machine takes as it is.
const fileName = `[\w.@+-]+`

var (
	ownFile         = regexp.MustCompile(InstallDir + "(" + filesDir + "/" + fileName + ")")
	credentialsFile = regexp.MustCompile("^" + credentialsDir + "/" + fileName + "$")
)

// ownFiles returns the operator's files to which the settings refer.
func (s Settings) ownFiles() (paths []string) {
	for _, key := range sortedKeys(s) {
		for _, match := range ownFile.FindAllStringSubmatch(s[key], -1) {
			paths = append(paths, match[1])
		}
	}
	return paths
}

// generate fills p.generated with every file that follows from ClusterFile and the keys: a subfolder for each machine, with the
// settings and certificates of its processes, and HAProxy's files and the operator's. It notes their checksums in the next state.
func (p *planner) generate() error {
	p.expiry = p.now.Add(certs.DefaultValidity)
	c := p.next.Cluster
	shared := c.byService(c.defaults(p.keys.console), c.Settings)
	for _, process := range c.processes() {
		if err := p.addProcess(process, p.next.settingsOf(process, shared)); err != nil {
			return err
		}
	}
	for _, role := range []mtls.Role{mtls.Admin, mtls.Monitor} {
		if err := p.addKeyStore(secretsDir+"/"+string(role)+".pem", certs.ForRole(role, nil)); err != nil {
			return err
		}
	}
	for _, e := range c.entrances() {
		p.generated[e.file()] = p.next.haproxy(e, nil)
	}
	p.generated[ClientFile] = p.clientSettings().encode()
	for path, data := range p.generated {
		p.next.Sums[path] = sum(data)
	}
	p.next.Retired = lists.Filter(lists.Distinct(append(p.last.generatedPaths(), p.last.Retired...)), func(path string) bool {
		return isMachinesCredentials(path) && !p.generated.has(path)
	})
	return nil
}

// addProcess generates the files that one process needs on its machine.
func (p *planner) addProcess(process process, settings Settings) error {
	dir := process.Host + "/"
	p.next.Settings[process.file()] = settings
	p.generated[process.file()] = settings.encode()
	p.generated[dir+trustStore] = []byte(p.next.TrustStore)
	for _, path := range settings.ownFiles() {
		if !p.folder.has(path) {
			return fmt.Errorf("a setting refers to %s%s: expected that file at %s", InstallDir, path, p.shown(path))
		}
		p.generated[dir+path] = p.folder[path]
	}
	if process.name == mirroring {
		if err := p.addCredentials(dir); err != nil {
			return err
		}
	}
	if process.name == controllerd {
		p.generated[dir+usersFile] = fmt.Appendf(nil, "SCRAM-SHA-512=[name=%s,password=%s]\n", superUser, p.keys.password)
		if p.next.Cluster.hasBucket() {
			p.generated[dir+recoveryKeyName] = []byte(p.keys.recovery + "\n")
		}
	}
	if settings[listenerKeyStoreKey] == InstallDir+listenerKeyStore {
		if err := p.addKeyStore(dir+listenerKeyStore, certs.ForListener(append([]string{process.Host}, p.next.Addresses...))); err != nil {
			return err
		}
	}
	return p.addKeyStore(dir+keyStoreOf(process.name), certs.ForRole(mtls.Role(process.name), []string{process.Host}))
}

func isMachinesCredentials(path string) bool {
	_, name, _ := strings.Cut(path, "/")
	return credentialsFile.MatchString(name)
}

// credentials leaves out the backups of editors, which have former passwords.
func (p *planner) credentials() []string {
	return lists.Filter(sortedKeys(p.folder), func(path string) bool {
		return strings.HasPrefix(path, credentialsDir+"/") && !strings.HasSuffix(path, "~")
	})
}

func (p *planner) addCredentials(dir string) error {
	for _, path := range p.credentials() {
		if !credentialsFile.MatchString(path) {
			return fmt.Errorf("%s cannot go to the machines: expected a file directly in %s, whose name has only letters, digits and _.@+-", p.shown(path), credentialsDir)
		}
		p.generated[dir+path] = p.folder[path]
	}
	return nil
}

// Relocate returns a properties file whose paths lead into another directory than InstallDir, so that it can be tried there.
func Relocate(properties []byte, dir string) []byte {
	return bytes.ReplaceAll(properties, []byte(InstallDir), []byte(dir+"/"))
}

// Listener is what the clients of one of the gateways' listeners expect of its certificate.
type Listener struct {
	Name, Address string
	// IsOperators means that ClientFile is for this listener.
	IsOperators bool
}

// Listeners returns those of the gateway on a host.
func (p *Plan) Listeners(host string) []Listener {
	c := p.planner.next.Cluster
	machine, _ := lists.Find(c.Machines, func(m Machine) bool { return m.Host == host })
	address := c.entranceOf(machine.Pool).Address
	return []Listener{{operators.name, address, true}, {tenants.name, address, false}}
}

// IsGeneratedKeyStore reports whether a path ends as that of the certificate which the folder issues for listeners.
func IsGeneratedKeyStore(path string) bool { return strings.HasSuffix(path, "/"+listenerKeyStore) }

// clientSettings have the CA itself and no path, so that the file works wherever it is copied.
func (p *planner) clientSettings() Settings {
	s := Settings{
		"bootstrap.servers": hostPort(p.next.Cluster.Address, operators.port),
		"security.protocol": "SASL_SSL",
		"sasl.mechanism":    "SCRAM-SHA-512",
		"sasl.jaas.config":  fmt.Sprintf("org.apache.kafka.common.security.scram.ScramLoginModule required username=%q password=%q;", superUser, p.keys.password),
	}
	trusted := p.next.TrustStore
	if p.next.Cluster.Settings[listenerKeyStoreKey] != "" {
		trusted = string(p.folder[ownCAFile])
	}
	if trusted != "" {
		s["ssl.truststore.type"] = "PEM"
		s["ssl.truststore.certificates"] = trusted
	}
	return s
}
