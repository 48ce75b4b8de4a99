// Package plan decides what `chancery init` writes, and the steps that bring it to the machines. `chancery init` prints those, and
// `chancery deploy` takes them.
//
// It is pure: the folder's contents, the machines' state, the time and the source of new keys come in, and writes and steps go out.
package plan

import (
	"bytes"
	"errors"
	"fmt"
	"time"
)

const (
	// ClusterFile is the one that the operator edits.
	ClusterFile = "cluster.yaml"
	// InstallDir is where a machine has the contents of its folder.
	InstallDir = "/etc/chancery/"

	// ClientFile has the super user's client settings.
	ClientFile = "admin.properties"
	// BackupDir gets the metadata before a change of version.
	BackupDir = secretsDir + "/backups"

	// filesDir has the operator's own files, to which settings refer.
	filesDir  = "files"
	ownCAFile = filesDir + "/ca.pem"
	// credentialsDir has the client settings of links. Any instance of mirroring may get any link.
	credentialsDir = "credentials"
	secretsDir     = "secrets"
	stateFile      = secretsDir + "/state.json"
)

// Files are contents by their paths in the folder, with slashes.
type Files map[string][]byte

func (f Files) has(path string) bool {
	_, found := f[path]
	return found
}

// Request is the command line.
type Request struct {
	Dir string
	// Cluster is nil unless flags describe one.
	Cluster *Cluster
	Renew   bool
	// Deploys means that the command drains nodes and changes voters itself.
	Deploys bool
	// Frees means that the command only frees machines, so no change of ClusterFile is refused.
	Frees bool
	// StartOver makes the folder forget its members and their ids, and keep its keys; see Plan.StartsOver.
	StartOver bool
	// With these flags the operator vouches for what files cannot show. Drained and Moved are hosts whose storage node has no replicas
	// left, or whose data was moved to its new directories. The others allow a change of one controller, of the bucket's endpoint, and
	// of a bucket that was never used.
	Drained, Moved                              []string
	ChangeControllers, SameBucket, UnusedBucket bool
}

// Write replaces or removes one file.
type Write struct {
	Path   string
	Data   []byte
	Remove bool
}

// Plan is the outcome of a run.
type Plan struct {
	// Generated are all files that follow from the cluster's, changed or not.
	Generated Files
	// Processes has the service of each properties file among them.
	Processes map[string]string
	// OwnKeys are the settings that the operator has written.
	OwnKeys []string
	// Private are the files that only their owner may read.
	Private []string
	// Writes must be made in order, each atomically. A run can begin after any of them.
	Writes []Write
	// Report is for the operator. Later runs repeat it until Commit is written.
	Report string
	Commit Write

	planner *planner
}

// planner is one run.
type planner struct {
	Request
	folder Files
	now    time.Time
	source KeySource
	// last is what the last complete run has decided, and next what this one decides.
	last, next *state
	keys       keys
	// lineage is that of the last deployment.
	lineage lineage
	// created are written once, and are the operator's from then on.
	created   []Write
	generated Files
	// expiry is that of the first certificate to expire.
	expiry time.Time
	// changesCA means that certificates of another CA are being replaced.
	changesCA bool
}

// Make plans a run, or refuses it.
func Make(r Request, folder Files, now time.Time, source KeySource) (*Plan, error) {
	last, err := readState(folder)
	if err != nil {
		return nil, err
	}
	if r.StartOver {
		last = last.withoutMembers()
	}
	lineage, err := readLineage(folder)
	if err != nil {
		return nil, err
	}
	p := &planner{Request: r, folder: folder, now: now, source: source, last: last, lineage: lineage, generated: Files{}}
	steps := []func() error{p.readCluster, p.loadKeys, p.generate}
	if !r.Frees {
		steps = append(steps, p.refuseSlips, p.refuse)
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return nil, err
		}
	}
	plan := &Plan{Generated: p.generated, Processes: map[string]string{}, OwnKeys: p.ownKeys(), Writes: p.writes(), Commit: p.next.write(), planner: p}
	if !r.Deploys {
		plan.Report = p.report()
	}
	for _, process := range p.next.Cluster.processes() {
		plan.Processes[process.file()] = process.name
	}
	plan.Private = append(sortedKeys(p.generated), ClusterFile, caKeyFile, PasswordFile, consoleKeyFile)
	plan.Private = append(plan.Private, p.credentials()...)
	if p.next.Cluster.hasBucket() {
		plan.Private = append(plan.Private, recoveryKeyFile)
	}
	return plan, nil
}

func (p *planner) ownKeys() []string {
	own := []Settings{p.next.Cluster.Settings}
	for _, m := range p.next.Cluster.Machines {
		own = append(own, m.Settings)
	}
	return sortedKeys(own...)
}

func (p *planner) readCluster() error {
	text, found := p.folder[ClusterFile]
	switch {
	case !found && !p.last.isNew():
		return errors.New(ClusterFile + " is missing: restore it from your backup")
	case !found && p.Deploys:
		return fmt.Errorf("%s has no %s: expected the folder of 'chancery init' in --dir", p.Dir, ClusterFile)
	case !found && p.Cluster == nil:
		return fmt.Errorf("%s has no %s: expected --machines and --address for a new cluster, or another --dir", p.Dir, ClusterFile)
	case p.Cluster != nil:
		ofFlags, err := p.Cluster.encode()
		if err != nil {
			return err
		}
		if found && !bytes.Equal(text, ofFlags) {
			return fmt.Errorf("%s exists, and differs from the flags: edit it, and run 'chancery init --dir %s'", p.shown(ClusterFile), p.shown(""))
		}
		text = ofFlags
	}
	if !found {
		p.created = append(p.created, Write{Path: ClusterFile, Data: text})
	}
	c, err := parseCluster(text)
	if err != nil {
		return fmt.Errorf("%s: %w", ClusterFile, err)
	}
	p.next = p.last.successor(c, !p.Deploys)
	p.next.Adopted = p.last.Adopted && !p.Renew
	return nil
}

// writes begin with the checksums of the new files, so that the next run takes none of them for an edit by hand.
func (p *planner) writes() []Write {
	writes := append([]Write{p.last.during(p.next).write()}, p.created...)
	for _, path := range sortedKeys(p.generated) {
		if !p.folder.has(path) || !bytes.Equal(p.folder[path], p.generated[path]) {
			writes = append(writes, Write{Path: path, Data: p.generated[path]})
		}
	}
	for _, path := range sortedKeys(p.folder) {
		if !p.generated.has(path) && p.last.wrote(path, p.folder[path]) {
			writes = append(writes, Write{Path: path, Remove: true})
		}
	}
	return writes
}
