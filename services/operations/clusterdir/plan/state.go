package plan

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cluster/config"
)

const stateFormat = 1

// state is what the last complete run has decided. Changes are judged and shown against it, and not against the files, so the run
// after an interrupted one still names every restart.
type state struct {
	Format  int     `json:"format"`
	Cluster Cluster `json:"cluster"`
	// IDs are by the path of a process's file.
	IDs map[string]int `json:"ids"`
	// contents are those of the generated files.
	contents
	// Leaving are the processes that have left the cluster's file, until `chancery deploy` has seen them removed.
	Leaving []Process `json:"leaving,omitempty"`
	// GivenUp are the storage nodes that have left with a machine that was gone.
	GivenUp []Process `json:"given_up,omitempty"`
	// Retired are the machines' copies of credentials that have left the folder, until `chancery deploy` has deleted them.
	Retired []string `json:"retired,omitempty"`
	// BrokerPorts is the length of each listener's range. It follows from the settings, and is not stored.
	BrokerPorts int `json:"-"`
	// LastIDs are by service. The id of a removed process is never given again.
	LastIDs map[string]int `json:"last_ids"`
	// FirstVoters have formed the quorum. Later controllers join it.
	FirstVoters []string `json:"first_voters"`
	// Addresses are all that clients were ever given.
	Addresses []string `json:"addresses"`
	// TrustStore has the CAs that the machines know.
	TrustStore string `json:"trust_store"`
	// RecoveryKeySum identifies the key that encrypts recovery points.
	RecoveryKeySum string `json:"recovery_key_sum,omitempty"`
	// ChangingCA means that `chancery deploy` has begun to change a CA, and has not reached every process.
	ChangingCA bool `json:"changing_ca,omitempty"`
	// Managed are the load balancers that `chancery deploy` has found to be its own.
	Managed []string `json:"managed,omitempty"`
	// Adopted means that the machines' certificates are from a lost folder's CA.
	Adopted bool `json:"adopted,omitempty"`
	// Unfinished are the checksums of what interrupted runs may have written since.
	Unfinished map[string][]string `json:"unfinished,omitempty"`
}

func readState(folder Files) (*state, error) {
	s := &state{Format: stateFormat}
	text, found := folder[stateFile]
	if !found {
		if folder.has(AdminKeyStore) || folder.has(ClientFile) {
			return nil, fmt.Errorf("%s is missing, which has the nodes' ids: restore %s/ from your backup, or use an empty folder for a new cluster",
				stateFile, secretsDir)
		}
		return s, nil
	}
	if err := json.Unmarshal(text, s); err != nil {
		return nil, fmt.Errorf("%s is damaged, so restore it from your backup: %w", stateFile, err)
	}
	if s.Format != stateFormat {
		return nil, fmt.Errorf("%s has format %d: use the release of chancery that wrote it", stateFile, s.Format)
	}
	return s, nil
}

func (s *state) isNew() bool { return len(s.Cluster.Machines) == 0 }

// withoutMembers returns a state that knows only which files it has written, and its keys.
func (s *state) withoutMembers() *state {
	return &state{Format: s.Format, contents: s.contents, Unfinished: s.Unfinished, TrustStore: s.TrustStore, RecoveryKeySum: s.RecoveryKeySum}
}

// successor returns the next state for a cluster. It keeps the ids of the known processes, gives ids to the new ones, and lists those
// that the cluster no longer has as Leaving. emptied means that the operator removes those by hand, and has vouched that their data is
// not needed.
func (s *state) successor(c Cluster, emptied bool) *state {
	next := &state{
		Format: stateFormat, Cluster: c, FirstVoters: s.FirstVoters, Addresses: slices.Clone(s.Addresses), ChangingCA: s.ChangingCA, Managed: s.Managed,
		GivenUp: s.GivenUp, BrokerPorts: s.brokerPortsFor(c),
		IDs: map[string]int{}, LastIDs: map[string]int{}, contents: contents{Settings: map[string]Settings{}, Sums: map[string]string{}},
	}
	maps.Copy(next.LastIDs, s.LastIDs)
	for _, e := range c.entrances() {
		if !slices.Contains(next.Addresses, e.Address) {
			next.Addresses = append(next.Addresses, e.Address)
		}
	}
	for _, p := range next.members() {
		if !keepsData(p.Service) {
			continue
		}
		id, known := s.idOf(p)
		if !known {
			next.LastIDs[p.Service]++
			id = next.LastIDs[p.Service]
		}
		p.ID = id
		next.IDs[p.File()] = id
		if s.isNew() && p.IsController() {
			next.FirstVoters = append(next.FirstVoters, next.voter(p))
		}
	}
	former := slices.Clone(s.Leaving)
	for _, p := range s.members() {
		p.Emptied = emptied
		former = append(former, p)
	}
	next.Leaving = slices.DeleteFunc(former, func(p Process) bool { return slices.Contains(c.hostsOf(p.Service), p.Host) })
	return next
}

// idOf gives a process its id back if it returns before its removal is complete, since it may still have its data.
func (s *state) idOf(p Process) (id int, known bool) {
	returning, found := lists.Find(s.Leaving, func(l Process) bool { return l.File() == p.File() && !l.Emptied })
	if found {
		return returning.ID, true
	}
	id, known = s.IDs[p.File()]
	return id, known
}

func keepsData(service string) bool {
	return service == controllerd || service == storaged || service == wholeCluster
}

// members are the processes of the cluster's file, in the order of a rolling restart.
func (s *state) members() []Process { return lists.Map(s.Cluster.processes(), s.member) }

func (s *state) member(p process) Process {
	return Process{Host: p.Host, Service: p.name, Pool: p.poolOf(p.name), ID: s.IDs[p.file()], Dirs: dataDirs(p.name, s.Settings[p.file()])}
}

func (s *state) voter(p Process) string {
	return fmt.Sprintf("%d@%s", p.ID, hostPort(p.Host, quorumPort))
}

func (s *state) runs(p Process) bool { return s.Settings[p.File()] != nil }

// generatedPaths are those of all files that any run may have left.
func (s *state) generatedPaths() []string {
	return append(sortedKeys(s.Sums), sortedKeys(s.Unfinished)...)
}

func (s *state) wrote(path string, data []byte) bool {
	return s.Sums[path] == sum(data) || slices.Contains(s.Unfinished[path], sum(data))
}

// during returns the state that is stored while files are being replaced. It is the last state with the checksums of the next files
// added, so that a run after an interruption takes neither version for an edit by hand.
func (s *state) during(next *state) *state {
	interim := *s
	interim.Unfinished = map[string][]string{}
	maps.Copy(interim.Unfinished, s.Unfinished)
	for path, checksum := range next.Sums {
		if checksum != s.Sums[path] {
			interim.Unfinished[path] = append(slices.Clone(s.Unfinished[path]), checksum)
		}
	}
	return &interim
}

func (s *state) write() Write {
	text, _ := json.MarshalIndent(s, "", "  ") // It has only strings and numbers.
	return Write{Path: stateFile, Data: text}
}

func sum(data []byte) string { return config.Sum(data) }
