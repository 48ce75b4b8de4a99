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
	"strings"
	"time"

	"chancery.example/chancery.git/services/kafka/nodepool"
)

// resizedFile keeps the storage nodes and gateways that were added and removed, so that the playground's next start has the same ones.
const resizedFile = "storage-nodes.json"

// joinTimeout is how long a new process may take to become ready.
const joinTimeout = 2 * time.Minute

// PortsPerAddedNode is how many ports each added storage node takes, after the playground's own range.
const PortsPerAddedNode = 2

// resized is how the processes differ from Config.Storage and Config.Gateways.
type resized struct {
	// Added is in the order of their ports. It keeps those that were removed again, so that the later ones keep theirs.
	Added           []addedProcess `json:"added"`
	Removed         []int          `json:"removed"`
	RemovedGateways []int          `json:"removed_gateways,omitempty"`
}

type addedProcess struct {
	ID int `json:"id"`
	Place
	Gateway bool `json:"gateway,omitempty"`
}

// Place is where an added process goes. Without a zone, that is the one in which its pool has the fewest of its kind.
type Place struct {
	Zone string        `json:"zone"`
	Pool nodepool.Name `json:"pool,omitempty"`
}

func (p Place) query() string {
	return url.Values{"zone": {p.Zone}, "pool": {p.Pool.String()}}.Encode()
}

// nextID never returns an id twice, because the cluster may still know the process that had it.
func (r resized) nextID(c Config, gateway bool) int {
	used := append([]int{c.Storage}, r.Removed...)
	if gateway {
		used = append([]int{c.Gateways}, r.RemovedGateways...)
	}
	for _, added := range r.Added {
		if added.Gateway == gateway {
			used = append(used, added.ID)
		}
	}
	return slices.Max(used) + 1
}

func readResized(dir string) (resized, error) {
	r, err := readJSON[resized](filepath.Join(dir, resizedFile))
	if errors.Is(err, fs.ErrNotExist) {
		return r, nil
	}
	return r, err
}

// AddStorage starts another storage node, and returns it once it is ready.
func AddStorage(ctx context.Context, dir string, place Place) (added Process, err error) {
	err = ask(ctx, dir, http.MethodPost, "add?"+place.query(), &added)
	return added, err
}

// AddGateway starts another gateway, and returns it once it is ready.
// The other gateways of its pool then have their clients reconnect; out gets a warning for each that cannot.
func AddGateway(ctx context.Context, dir string, place Place, out io.Writer) (added Process, err error) {
	others, err := Status(ctx, dir)
	if err != nil {
		return added, err
	}
	if err := ask(ctx, dir, http.MethodPost, "add-gateway?"+place.query(), &added); err != nil {
		return added, err
	}
	for _, p := range others {
		if p.Service != serviceGateway || p.State != Running || p.Pool != place.Pool {
			continue
		}
		if err := spreadClients(ctx, dir, p); err != nil {
			fmt.Fprintf(out, "warning: the clients of %s stay there until they refresh their metadata: %v\n", p.Name, err)
		}
	}
	return added, nil
}

// Remove drains a storage node or a gateway, stops it and deletes its directory. A gateway hands its clients over as it stops. A node
// is drained with the given binary's own command, whose output goes to out.
func Remove(ctx context.Context, dir, name, binary string, out io.Writer) error {
	state, err := readState(dir)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(state.Processes, func(p Process) bool { return p.Name == name }) {
		return fmt.Errorf("no storage node or gateway is called %q; 'chancery playground status' lists them", name)
	}
	id, isStorage := strings.CutPrefix(name, "storage-")
	if !isStorage {
		return Command(ctx, dir, "remove", name)
	}
	args := []string{"nodes", "drain", id, "--execute", "--bootstrap-server", strings.Join(state.Bootstrap, ",")}
	if _, err := ReadSecrets(dir); err == nil {
		args = append(args, "--command-config", filepath.Join(dir, clientsDir, SuperUser+".properties"))
	}
	drain := exec.CommandContext(ctx, binary, args...)
	drain.Stdout = out
	drain.Stderr = out
	if err := drain.Run(); err != nil {
		return fmt.Errorf("%s was not removed, because it could not be drained: %w", name, err)
	}
	return Command(ctx, dir, "remove", name)
}

// add is the supervisor's side of AddStorage and AddGateway.
func (s *supervisor) add(ctx context.Context, service string, query url.Values) (Process, error) {
	pool, err := nodepool.Parse(cmp.Or(query.Get("pool"), nodepool.DefaultText))
	if err != nil {
		return Process{}, fmt.Errorf("--pool %s: %w", query.Get("pool"), err)
	}
	c, err := s.startAdded(service, Place{query.Get("zone"), pool})
	if err != nil {
		return Process{}, err
	}
	s.save()
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	err = c.await(ctx, c.ready)
	return c.info(), err
}

func (s *supervisor) startAdded(service string, place Place) (*child, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ending {
		return nil, errors.New("the playground is stopping")
	}
	zone, err := s.zoneForLocked(service, place)
	if err != nil {
		return nil, err
	}
	added := addedProcess{Place: Place{zone, place.Pool}, Gateway: service == serviceGateway}
	added.ID = s.resized.nextID(s.config, added.Gateway)
	grown := s.resized
	grown.Added = append(slices.Clone(grown.Added), added)
	plans := plan(s.config, grown)
	at := slices.IndexFunc(plans, func(p processPlan) bool { return p.service == service && p.id == added.ID })
	c, err := s.newChild(plans[at])
	if err != nil {
		return nil, err
	}
	if err := writeJSON(filepath.Join(s.config.Dir, resizedFile), grown); err != nil {
		return nil, err
	}
	s.resized = grown
	s.children = slices.Insert(slices.Clone(s.children), at, c)
	return c, c.start()
}

func (s *supervisor) zoneForLocked(service string, place Place) (string, error) {
	asked := place.Zone
	if s.config.Zones == 0 {
		if asked != "" {
			return "", fmt.Errorf("--zone %s: this playground has no zones; start one with --zones 3", asked)
		}
		return "", nil
	}
	nodes := map[string]int{}
	for _, c := range s.children {
		if c.plan.service == service && c.plan.pool == place.Pool {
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

// remove is the supervisor's side of Remove.
func (s *supervisor) remove(name string) error {
	s.removing.Lock()
	defer s.removing.Unlock()
	c, err := s.find(name)
	if err != nil {
		return err
	}
	isGateway := c.plan.service == serviceGateway
	if !isGateway && c.plan.service != serviceStorage {
		return fmt.Errorf("%s is neither a storage node nor a gateway", name)
	}
	takesOver := func(other *child) bool { return other != c && other.info().State == Running }
	// Another pool may lose its last gateway, since that is how it ends.
	if isGateway && c.plan.pool == nodepool.Default && !slices.ContainsFunc(s.defaultGateways(), takesOver) {
		return fmt.Errorf("no other gateway runs that could take the clients of %s; first run 'chancery playground add gateway'", name)
	}
	if err := c.endSoon(); err != nil {
		return err
	}
	defer s.save()
	s.mu.Lock()
	defer s.mu.Unlock()
	shrunk := s.resized
	if isGateway {
		shrunk.RemovedGateways = append(slices.Clone(shrunk.RemovedGateways), c.plan.id)
	} else {
		shrunk.Removed = append(slices.Clone(shrunk.Removed), c.plan.id)
	}
	if err := writeJSON(filepath.Join(s.config.Dir, resizedFile), shrunk); err != nil {
		return err
	}
	s.resized = shrunk
	s.children = slices.DeleteFunc(slices.Clone(s.children), func(other *child) bool { return other == c })
	return os.RemoveAll(c.plan.dir)
}
