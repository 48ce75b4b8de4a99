package playground

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// resizedFile keeps the storage nodes that were added and removed, so that the playground's next start has the same ones.
const resizedFile = "storage-nodes.json"

// joinTimeout is how long a new storage node may take to become ready.
const joinTimeout = 2 * time.Minute

// PortsPerAddedNode is how many ports each added storage node takes, after the playground's own range.
const PortsPerAddedNode = 2

// resized is how the storage nodes differ from Config.Storage.
type resized struct {
	Added   []addedNode `json:"added"`
	Removed []int       `json:"removed"`
}

type addedNode struct {
	ID   int    `json:"id"`
	Zone string `json:"zone"`
}

func readResized(dir string) (resized, error) {
	r, err := readJSON[resized](filepath.Join(dir, resizedFile))
	if errors.Is(err, fs.ErrNotExist) {
		return r, nil
	}
	return r, err
}

// AddStorage starts another storage node, and returns it once it is ready. Without a zone it goes where the fewest nodes are.
func AddStorage(ctx context.Context, dir, zone string) (added Process, err error) {
	err = ask(ctx, dir, http.MethodPost, "add?zone="+url.QueryEscape(zone), &added)
	return added, err
}

// RemoveStorage drains a storage node with the given binary's own command, whose output goes to out. It then stops the node and
// deletes its directory.
func RemoveStorage(ctx context.Context, dir, name, binary string, out io.Writer) error {
	state, err := readState(dir)
	if err != nil {
		return err
	}
	id, ok := strings.CutPrefix(name, "storage-")
	if !ok || !slices.ContainsFunc(state.Processes, func(p Process) bool { return p.Name == name }) {
		return fmt.Errorf("no storage node is called %q; 'chancery playground status' lists them", name)
	}
	args := []string{"nodes", "drain", id, "--execute", "--bootstrap-server", strings.Join(state.Bootstrap, ",")}
	if _, err := ReadSecrets(dir); err == nil {
		args = append(args, "--command-config", filepath.Join(dir, clientsDir, SuperUser+".properties"))
	}
	drain := exec.CommandContext(ctx, binary, args...)
	drain.Stdout, drain.Stderr = out, out
	if err := drain.Run(); err != nil {
		return fmt.Errorf("%s was not removed, because it could not be drained: %w", name, err)
	}
	return Command(ctx, dir, "remove", name)
}

// add is the supervisor's side of AddStorage.
func (s *supervisor) add(ctx context.Context, zone string) (Process, error) {
	c, err := s.startNode(zone)
	if err != nil {
		return Process{}, err
	}
	s.save()
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	err = c.await(ctx, c.ready)
	return c.info(), err
}

func (s *supervisor) startNode(zone string) (*child, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ending {
		return nil, errors.New("the playground is stopping")
	}
	zone, err := s.zoneForNodeLocked(zone)
	if err != nil {
		return nil, err
	}
	// An id is never used twice, because the cluster may still know the node that had it.
	id := slices.Max(append([]int{s.config.Storage}, s.resized.Removed...)) + 1
	for _, node := range s.resized.Added {
		id = max(id, node.ID+1)
	}
	grown := resized{Added: append(slices.Clone(s.resized.Added), addedNode{ID: id, Zone: zone}), Removed: s.resized.Removed}
	plans := plan(s.config, grown)
	at := slices.IndexFunc(plans, func(p processPlan) bool { return p.name == "storage-"+strconv.Itoa(id) })
	c, err := s.newChild(plans[at])
	if err != nil {
		return nil, err
	}
	if err := writeJSON(filepath.Join(s.config.Dir, resizedFile), grown); err != nil {
		return nil, err
	}
	s.resized, s.children = grown, slices.Insert(slices.Clone(s.children), at, c)
	return c, c.start()
}

func (s *supervisor) zoneForNodeLocked(asked string) (string, error) {
	if s.config.Zones == 0 {
		if asked != "" {
			return "", fmt.Errorf("--zone %s: this playground has no zones; start one with --zones 3", asked)
		}
		return "", nil
	}
	nodes := map[string]int{}
	for _, c := range s.children {
		if c.plan.service == serviceStorage {
			nodes[c.plan.zone]++
		}
	}
	var zones []string
	for i := range s.config.Zones {
		zones = append(zones, Zone(i))
	}
	if asked != "" && !slices.Contains(zones, asked) {
		return "", fmt.Errorf("--zone %s: the zones are %s", asked, strings.Join(zones, ", "))
	}
	return cmp.Or(asked, slices.MinFunc(zones, func(a, b string) int { return cmp.Compare(nodes[a], nodes[b]) })), nil
}

// remove is the supervisor's side of RemoveStorage.
func (s *supervisor) remove(name string) error {
	c, err := s.find(name)
	if err != nil {
		return err
	}
	if c.plan.service != serviceStorage {
		return fmt.Errorf("%s is not a storage node", name)
	}
	if err := c.endSoon(); err != nil {
		return err
	}
	defer s.save()
	s.mu.Lock()
	defer s.mu.Unlock()
	shrunk := resized{Added: s.resized.Added, Removed: append(slices.Clone(s.resized.Removed), c.plan.id)}
	if err := writeJSON(filepath.Join(s.config.Dir, resizedFile), shrunk); err != nil {
		return err
	}
	s.resized, s.children = shrunk, slices.DeleteFunc(slices.Clone(s.children), func(other *child) bool { return other == c })
	return os.RemoveAll(c.plan.dir)
}
