package coordinatord

import (
	"context"
	"sync"

	"chancery.example/chancery.git/coordinatord/internal/group"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/quota/tenantusage"
)

// tenantGroups counts the groups of tenants for max.groups. The check may have to wait for the controller, which a shard's loop must not
// do. So a request that may create a group is admitted before it reaches the shard.
//
// A group counts once while anything holds a reference to it: its shard, which announces each group that it has loaded or created, or a
// request that may create it. The request's reference lasts until the shard has answered, so the count has no gap.
type tenantGroups struct {
	meter *tenantusage.Meter

	mu         sync.Mutex
	references map[string]int
	// admitting has a channel for each new group that waits for the totals, so that members who join together claim one group.
	admitting map[string]chan struct{}
}

func (g *tenantGroups) tally(id string) *tenantusage.Tally { return g.meter.Of(tenant.PrefixOf(id)) }

func (g *tenantGroups) retain(id string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.references[id]++
	if g.references[id] == 1 {
		g.tally(id).Add(tenant.Groups, 1)
	}
}

func (g *tenantGroups) release(id string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.references[id]--
	if g.references[id] == 0 {
		delete(g.references, id)
		g.tally(id).Add(tenant.Groups, -1)
	}
}

// admit takes a reference like retain, but fails if the group is new and the tenant has no room for it. loaded must fail while the
// group's shard is loading, because the group may then exist without having been announced.
func (g *tenantGroups) admit(ctx context.Context, id string, loaded func() error) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	for done := g.admitting[id]; done != nil; done = g.admitting[id] {
		g.mu.Unlock()
		<-done
		g.mu.Lock()
	}
	if g.references[id] > 0 {
		g.references[id]++
		return nil
	}
	g.admitting[id] = make(chan struct{})
	g.mu.Unlock()
	err := loaded()
	if err == nil {
		err = g.tally(id).Acquire(ctx, tenant.Groups)
	}
	g.mu.Lock()
	close(g.admitting[id])
	delete(g.admitting, id)
	// The shard may have announced the group while the lock was released. The group exists then, so a refusal does not matter, and a
	// successful Acquire has counted it a second time.
	switch announced := g.references[id] > 0; {
	case err != nil && !announced:
		return err
	case err == nil && announced:
		g.tally(id).Add(tenant.Groups, -1)
	}
	g.references[id]++
	return nil
}

// shardGroups are the references of one shard. They belong to its goroutine until it is done.
type shardGroups struct {
	all  *tenantGroups
	done func() <-chan struct{}
	ids  map[string]struct{}
}

// update implements group.Config.OnGroup.
func (s *shardGroups) update(id string, exists bool) {
	if s.all.tally(id) == nil {
		return
	}
	if s.ids == nil {
		s.ids = map[string]struct{}{}
		go func() {
			<-s.done()
			s.reset()
		}()
	}
	if exists {
		s.ids[id] = struct{}{}
		s.all.retain(id)
	} else {
		delete(s.ids, id)
		s.all.release(id)
	}
}

func (s *shardGroups) reset() {
	for id := range s.ids {
		s.update(id, false)
	}
}

// limited reports whether a command may create a group under a tenant's max.groups.
func (g *tenantGroups) limited(command group.Command) bool {
	t := g.tally(group.MayCreate(command))
	return t != nil && t.Limit(tenant.Groups) > 0
}

// admitGroup fails if a command would create one group too many. Otherwise release must follow the command.
func (s *Server) admitGroup(ctx context.Context, number int32, command group.Command) (release func(), _ error) {
	if !s.tenantGroups.limited(command) {
		return func() {}, nil
	}
	id := group.MayCreate(command)
	if group.IsMirrored(command) && s.image.Load().Mirrors().Tenant(tenant.PrefixOf(id)).IsCopied() {
		return func() {}, nil // The tenant's source has admitted it.
	}
	err := s.tenantGroups.admit(ctx, id, func() error {
		// This empty command only finds out whether the shard has been loaded.
		_, err := s.groups.Do(ctx, number, &group.DescribeGroups{})
		return err
	})
	return func() { s.tenantGroups.release(id) }, err
}

// doWithinLimit executes a command unless it would create one group too many.
func (s *Server) doWithinLimit(ctx context.Context, number int32, command group.Command) (group.Reply, error) {
	release, err := s.admitGroup(ctx, number, command)
	if err != nil {
		return nil, err
	}
	defer release()
	return s.groups.Do(ctx, number, command)
}

// doEachWithinLimit is doWithinLimit for commands that follow one another. Those that are admitted share their appends.
func (s *Server) doEachWithinLimit(ctx context.Context, number int32, commands []group.Command) ([]group.Reply, []error) {
	replies := make([]group.Reply, len(commands))
	errs := make([]error, len(commands))
	var admitted []group.Command
	var places []int
	for i, command := range commands {
		var release func()
		release, errs[i] = s.admitGroup(ctx, number, command)
		if errs[i] == nil {
			defer release()
			admitted = append(admitted, command)
			places = append(places, i)
		}
	}
	done, failed := s.groups.DoEach(ctx, number, admitted)
	for n, i := range places {
		replies[i] = done[n]
		errs[i] = failed[n]
	}
	return replies, errs
}
