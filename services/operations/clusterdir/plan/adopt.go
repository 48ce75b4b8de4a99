package plan

import (
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/access/mtls/certs"
	"chancery.example/chancery.git/services/base/lists"
)

// The folder of 'chancery init' has a cluster's keys, node ids and certificates. If it is lost, 'chancery deploy --adopt' rebuilds it
// from the files on the machines, which the Site describes, and from a ClusterFile that the operator has written again.

var bootstrapPassword = regexp.MustCompile(`password=([^\]]+)\]`)

// Adopt returns the files that a lost folder had, as far as its machines have them. The draft is the plan of a folder with only
// ClusterFile. No machine has the CA's key, so the draft's CA is trusted beside the former one, and signs nothing for a machine
// until the certificates are renewed.
func Adopt(draft *Plan, site *Site) (Files, error) {
	p := draft.planner
	if !p.last.isNew() {
		return nil, fmt.Errorf("--adopt is for a folder that has only %s, but this one has %s: leave the flag out", ClusterFile, stateFile)
	}
	s := (&state{}).successor(p.next.Cluster, false)
	s.Adopted = true
	clear(s.LastIDs)
	files := Files{}
	for _, process := range s.members() {
		if err := s.adoptProcess(process, site); err != nil {
			return nil, err
		}
		for _, name := range lists.Filter(process.OwnFiles(), func(name string) bool { return strings.HasSuffix(name, ".pem") }) {
			files[process.Host+"/"+name] = site.Files[process.Host+"/"+name]
			s.Sums[process.Host+"/"+name] = sum(site.Files[process.Host+"/"+name])
		}
		maps.Copy(files, secretsOf(process, site))
	}
	controller := s.members()[0]
	for _, key := range []string{BucketKey, EndpointKey} {
		if err := s.adoptStore(key); err != nil {
			return nil, err
		}
	}
	if site.Files.has(controller.Host+"/"+recoveryKeyName) && !s.Cluster.hasBucket() {
		return nil, fmt.Errorf("%s has a key for recovery points, so the cluster has a bucket: add its settings, and tiering, to %s", controller.Host, ClusterFile)
	}
	s.TrustStore = string(site.Files[controller.Host+"/"+trustStore])
	files[CAFile] = []byte(s.TrustStore + string(certs.TrustStore(&p.keys.ca)))
	authority, _ := lists.Find(p.created, func(w Write) bool { return w.Path == caKeyFile })
	if authority.Data == nil {
		return nil, errors.New(caKeyFile + " exists: move secrets/ away, because --adopt takes the keys from the machines")
	}
	files[caKeyFile] = authority.Data
	files[stateFile] = s.write().Data
	return files, nil
}

// adoptProcess takes a process's id and settings as its machine has them, so that the usual refusals compare ClusterFile with those.
func (s *state) adoptProcess(p Process, site *Site) error {
	settings := site.Settings[p.File()]
	switch {
	case site.Unreachable[p.Host] != "":
		return fmt.Errorf("--adopt needs every machine, but %s cannot be reached: %s", p.Host, site.Unreachable[p.Host])
	case settings == nil:
		return fmt.Errorf("%s has no file from 'chancery init' for %s: %s must list what the machines run now", p.Host, p.Service, ClusterFile)
	}
	s.Settings[p.File()] = settings
	if keepsData(p.Service) {
		id, err := strconv.Atoi(settings["node.id"])
		if err != nil {
			return fmt.Errorf("%s: node.id: %w", p.File(), err)
		}
		s.IDs[p.File()] = id
		s.LastIDs[p.Service] = max(s.LastIDs[p.Service], id)
	}
	if p.IsController() && s.members()[0].Host == p.Host {
		s.FirstVoters = nil
	}
	if voters := settings[votersKey]; voters != "" {
		s.FirstVoters = strings.Split(voters, ",")
	}
	store := site.Files[p.Host+"/"+listenerKeyStore]
	if pair, err := tls.X509KeyPair(store, store); err == nil && p.IsGateway() {
		s.Addresses = append(s.Addresses, without(certs.Names(pair.Leaf), append([]string{p.Host}, s.Addresses...))...)
	}
	return nil
}

// adoptStore refuses a ClusterFile that leads to another bucket than the machines use.
func (s *state) adoptStore(key string) error {
	for _, p := range lists.Filter(s.members(), func(p Process) bool { return p.Service == tiering }) {
		if value := s.Settings[p.File()][key]; value != s.Cluster.Settings[key] {
			return fmt.Errorf("%s has %s=%s: write that into %s", p, key, value, ClusterFile)
		}
	}
	return nil
}

// secretsOf recovers the folder's secrets from a process's files: the super user's password and the recovery key from a controller, and
// the console's key from a gateway.
func secretsOf(p Process, site *Site) Files {
	files := Files{}
	switch p.Service {
	case controllerd:
		if match := bootstrapPassword.FindSubmatch(site.Files[p.Host+"/"+usersFile]); match != nil {
			files[PasswordFile] = append(slices.Clone(match[1]), '\n')
		}
		if key := site.Files[p.Host+"/"+recoveryKeyName]; key != nil {
			files[recoveryKeyFile] = key
		}
	case gateway:
		files[consoleKeyFile] = []byte(site.Settings[p.File()]["console.session.secret"] + "\n")
	}
	return files
}
