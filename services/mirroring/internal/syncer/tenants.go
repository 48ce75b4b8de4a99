package syncer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"chancery.example/chancery.git/services/access/tenantcopy"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/mirroring/internal/plan"
)

// tenantFollower lets a link's tenants follow, apart from their topics and offsets, and fences them at the source. It has a client and
// a goroutine of its own, so that no revocation waits for a slow round. It never keeps a copy, which has keys.
type tenantFollower struct {
	settings
	home   home
	open   func(*mirror.Link) (connection, error)
	logger *slog.Logger
	status *status

	// mu is held for a whole pass, so that an older answer of this instance never follows a newer one.
	mu     sync.Mutex
	remote remote
	// lastFullPass is when the last pass over all tenants began.
	lastFullPass time.Time
	followed     map[tenant.Prefix]*followed
	// awaited has the topics that the parts in the last report lack, by the parts' names.
	awaited map[string]string
	// revocations has what the source knows of the users of the tenants that could be reversed.
	revocations map[tenant.Prefix]sourceRevocations
}

// followed caches the outcome of a tenant's last copy, with the inputs on which the controller decided. While those inputs stay the same, the
// copy is not fetched again; see isCurrent.
type followed struct {
	source sourceMark
	// local is the digest of this cluster's settings afterwards, and state the tenant's.
	local string
	state *mirror.Tenant
	mirror.TenantOutcome
	// refusal is the controller's, at a time.
	refusal error
	at      time.Time
	// mirrors and tenants are those on which a Pending outcome was decided.
	mirrors *metadata.Mirrors
	tenants *tenant.Set
}

// sourceMark has all of a source's row that decides something.
type sourceMark struct {
	digest, fencedBy string
	state            mirror.State
	epoch            int32
	topics           int
	deleted          bool
}

func markOf(row *mirror.SourceTenant) sourceMark {
	state := cmp.Or(row.State, &mirror.Tenant{})
	mark := sourceMark{digest: row.Digest, fencedBy: state.FencedBy, state: state.State, epoch: state.Epoch, deleted: row.Deleted}
	if state.IsElsewhere() {
		mark.topics = row.Topics
	}
	return mark
}

// watch makes a pass when the rounds are late, and often for the tenants that are being promoted.
func (f *tenantFollower) watch(ctx context.Context, name string, wake signal) {
	defer f.disconnect()
	late := f.interval + f.interval/5
	for pause := late; wake.wait(ctx, pause); {
		image := f.home.Metadata.Image()
		link := image.Mirrors().Link(name)
		if link == nil || !link.CopiesTenants() || link.SourceClusterID == "" {
			pause = time.Hour
			continue
		}
		released := plan.TenantsOf(image, link).Released()
		// The rounds report what fails here.
		if f.sinceFullPass() >= late {
			_, _ = f.pass(ctx, link, nil)
		} else if len(released) > 0 {
			_, _ = f.pass(ctx, link, released)
		}
		pause = max(late-f.sinceFullPass(), fastPoll)
		if len(released) > 0 {
			pause = min(pause, maxPromotionPoll)
		}
	}
}

func (f *tenantFollower) sinceFullPass() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	return time.Since(f.lastFullPass)
}

func (f *tenantFollower) disconnect() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.remote.disconnect()
}

// pass brings some tenants up to date, or all for none. It returns those that count as selected.
func (f *tenantFollower) pass(ctx context.Context, link *mirror.Link, only []tenant.Prefix) ([]plan.Place, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(only) == 0 {
		f.lastFullPass = time.Now()
	}
	rows, err := f.list(ctx, link, only)
	if err != nil {
		if needsNewClient(err) {
			f.remote.disconnect()
		}
		return nil, err
	}
	places, err := f.place(ctx, link, rows)
	if err != nil {
		return nil, err
	}
	followErr := f.followChanged(ctx, link, rows, places)
	var fenceErr error
	if !f.home.dry {
		fenceErr = f.fence(ctx, link, rows)
	}
	places = slices.DeleteFunc(places, func(p plan.Place) bool { return p.Ignored })
	if len(only) > 0 {
		return places, errors.Join(followErr, fenceErr)
	}
	revocationsErr := f.compareRevocations(ctx, link, rows, places)
	places = append(places, f.report(link, rows, places)...)
	return places, errors.Join(followErr, fenceErr, revocationsErr)
}

var errOldSource = errors.New("the source cannot hand over whole tenants; that needs Chancery 1.1 or later on all its gateways")

func (f *tenantFollower) ask(ctx context.Context, link *mirror.Link, q report.CopyQuery) ([]mirror.SourceTenant, error) {
	if err := f.remote.connect(f.open, link); err != nil {
		return nil, err
	}
	q.ClusterID = link.SourceClusterID
	q.DryRun = f.home.dry
	rows, isChancery, err := askChancery(ctx, f.remote, report.TenantCopies, report.TenantCopiesQuery{Copy: &q})
	if err == nil && !isChancery {
		err = errOldSource
	}
	return rows, err
}

// list returns the source's tenants without their copies. It asks by name for those that are missing, whose deletion may be on record.
func (f *tenantFollower) list(ctx context.Context, link *mirror.Link, only []tenant.Prefix) ([]mirror.SourceTenant, error) {
	rows, err := f.ask(ctx, link, report.CopyQuery{Tenants: only})
	if err != nil || len(only) > 0 {
		return rows, err
	}
	missing := plan.TenantsOf(f.home.Metadata.Image(), link)
	maps.DeleteFunc(missing, func(_ tenant.Prefix, state *mirror.Tenant) bool {
		needsFence := state.Is(mirror.FailedOver) && !state.SourceFenced
		return !state.IsCopied() && !needsFence
	})
	for _, row := range rows {
		delete(missing, row.Prefix)
	}
	if len(missing) == 0 {
		return rows, nil
	}
	more, err := f.ask(ctx, link, report.CopyQuery{Tenants: slices.Collect(maps.Keys(missing))})
	return append(rows, more...), err
}

// place returns a place for each row.
func (f *tenantFollower) place(ctx context.Context, link *mirror.Link, rows []mirror.SourceTenant) ([]plan.Place, error) {
	matcher, err := link.Tenants.Compile()
	if err != nil {
		return nil, err
	}
	image := f.home.Metadata.Image()
	return lists.Try(rows, func(row mirror.SourceTenant) (plan.Place, error) {
		if row.Deleted {
			return plan.Place{Ignored: true, Follows: image.Mirrors().Tenant(row.Prefix).IsCopiedBy(link.Name)}, nil
		}
		selected, err := matcher.Selects(ctx, row.Name)
		return plan.PlaceOf(image, link, &row, selected), err
	})
}

// followChanged asks for the copies of the tenants of which something has changed in either cluster. Those that exist come first,
// because only they can have revocations.
func (f *tenantFollower) followChanged(ctx context.Context, link *mirror.Link, rows []mirror.SourceTenant, places []plan.Place) error {
	image := f.home.Metadata.Image()
	var following []*mirror.SourceTenant
	for i := range rows {
		if places[i].Follows {
			following = append(following, &rows[i])
		}
	}
	local := localDigests(image, lists.Map(following, func(row *mirror.SourceTenant) tenant.Prefix { return row.Prefix }))
	var existing, fresh []tenant.Prefix
	for _, row := range following {
		switch {
		case f.isCurrent(image, row, local[row.Prefix]):
		case local[row.Prefix] != "":
			existing = append(existing, row.Prefix)
		default:
			fresh = append(fresh, row.Prefix)
		}
	}
	if err := f.followAll(ctx, link, existing); err != nil {
		return err
	}
	return f.followAll(ctx, link, fresh)
}

func localDigests(image *metadata.Image, prefixes []tenant.Prefix) map[tenant.Prefix]string {
	tenants := lists.Pick(prefixes, func(p tenant.Prefix) (*tenant.Tenant, bool) {
		t := image.Tenants().Get(p)
		return t, t != nil
	})
	digests := make(map[tenant.Prefix]string, len(tenants))
	for p, c := range tenantcopy.Read(image, tenants) {
		c.Users = nil // An instance's image has them only if it shares a gateway's process.
		digests[p] = c.Digest()
	}
	return digests
}

// isCurrent reports whether sending the controller a tenant's copy again would change nothing. It is false once the tenant has changed in either
// cluster. A refusal is tried again at once if the tenant has a state here or the request timed out, and otherwise after configsInterval.
func (f *tenantFollower) isCurrent(image *metadata.Image, row *mirror.SourceTenant, localDigest string) bool {
	last := f.followed[row.Prefix]
	switch {
	case last == nil || last.source != markOf(row) || last.local != localDigest || last.state != image.Mirrors().Tenant(row.Prefix):
		return false
	case last.refusal != nil:
		return last.state == nil && errcode.Of(last.refusal) != errcode.RequestTimedOut && time.Since(last.at) < f.configsInterval
	case last.LacksPassword && time.Since(last.at) >= f.configsInterval:
		return false
	}
	sameMirrorsAndTenants := last.mirrors == image.Mirrors() && last.tenants == image.Tenants()
	return !last.Pending || sameMirrorsAndTenants
}

// followAll has the controller take in the copies of some tenants.
func (f *tenantFollower) followAll(ctx context.Context, link *mirror.Link, wanted []tenant.Prefix) error {
	return f.readCopies(ctx, link, wanted, func(rows []mirror.SourceTenant) error { return f.follow(ctx, link, rows) })
}

// readCopies passes the copies of some tenants to take, a few at a time. An answer has only as many as fit.
func (f *tenantFollower) readCopies(ctx context.Context, link *mirror.Link, wanted []tenant.Prefix, take func([]mirror.SourceTenant) error) error {
	for len(wanted) > 0 {
		rows, err := f.ask(ctx, link, report.CopyQuery{Tenants: wanted, Whole: true})
		if err != nil {
			return err
		}
		isLeft := func(row mirror.SourceTenant) bool { return row.Copy == nil && !row.Deleted }
		left := lists.Pick(rows, func(row mirror.SourceTenant) (tenant.Prefix, bool) { return row.Prefix, isLeft(row) })
		if len(left) >= len(wanted) {
			return errors.New("the source has answered with no copy of a tenant")
		}
		wanted = left
		for some := range slices.Chunk(slices.DeleteFunc(rows, isLeft), itemsPerRequest) {
			if err := take(some); err != nil {
				return err
			}
		}
	}
	return nil
}

func (f *tenantFollower) follow(ctx context.Context, link *mirror.Link, rows []mirror.SourceTenant) error {
	before := f.home.Metadata.Image()
	outcomes, refusals, err := f.home.followTenants(ctx, link, rows)
	if err != nil {
		return err
	}
	after := f.home.Metadata.Image()
	local := localDigests(after, lists.Map(rows, func(row mirror.SourceTenant) tenant.Prefix { return row.Prefix }))
	for i := range rows {
		p := rows[i].Prefix
		now := &followed{
			source: markOf(&rows[i]), local: local[p], state: after.Mirrors().Tenant(p), TenantOutcome: outcomes[i], refusal: refusals[i],
			at: time.Now(), mirrors: before.Mirrors(), tenants: before.Tenants(),
		}
		// The operator may have begun a promotion after the controller decided. The copy must then follow once more, so the older
		// state is cached, which isCurrent finds outdated.
		old := before.Mirrors().Tenant(p)
		changedSinceCreation := old == nil && now.state != nil && !now.state.Is(mirror.Mirroring)
		changedSinceBefore := old != nil && now.state != nil && old.SinceMs != now.state.SinceMs
		if changedSinceCreation || changedSinceBefore {
			now.state = old
		}
		f.followed[p] = now
	}
	return nil
}

// fence sets and takes back the fences at the source. A promotion then sees its fence at once.
func (f *tenantFollower) fence(ctx context.Context, link *mirror.Link, rows []mirror.SourceTenant) error {
	image := f.home.Metadata.Image()
	states := plan.TenantsOf(image, link)
	var steps, confirmations []mirror.Change
	for i := range rows {
		here := states[rows[i].Prefix]
		if here == nil || (!rows[i].Deleted && image.Tenants().Get(rows[i].Prefix).ClusterID != rows[i].ClusterID) {
			continue
		}
		if step, needed := plan.FenceStep(image.ClusterID(), here, &rows[i]); needed {
			steps = append(steps, step)
		} else if here.Is(mirror.Promoting) && rows[i].State.IsCopied() {
			f.status.setFenceProblem(rows[i].Prefix, errors.New(report.SourceIsMirror))
		} else if here.Is(mirror.FailedOver) && !here.SourceFenced {
			confirmations = append(confirmations, mirror.Change{Action: mirror.ConfirmFence, Tenant: rows[i].Prefix, Epoch: here.Epoch})
		}
	}
	failure := f.home.changeAll(ctx, confirmations...)
	var promoted []tenant.Prefix
	for some := range slices.Chunk(steps, itemsPerRequest) {
		refusals, err := f.remote.change(ctx, some)
		for i, step := range some {
			problem := err
			if err == nil {
				problem = refusals[i]
			}
			name := image.Tenants().Get(step.Tenant).Name
			f.status.setFenceProblem(step.Tenant, problem)
			if problem != nil {
				failure = cmp.Or(failure, fmt.Errorf("the action %s on tenant %s at the source: %w", step.Action, name, problem))
				continue
			}
			f.logger.Info("changed a tenant's fence at the source", "tenant", name, "action", step.Action)
			if states[step.Tenant].Is(mirror.Promoting) {
				promoted = append(promoted, step.Tenant)
			}
		}
	}
	return errors.Join(failure, f.followAll(ctx, link, promoted))
}

// report says what does not follow, after a pass over all tenants. It completes the places, and returns further ones for the copied
// tenants that the source lacks.
func (f *tenantFollower) report(link *mirror.Link, rows []mirror.SourceTenant, places []plan.Place) (lacking []plan.Place) {
	image := f.home.Metadata.Image()
	tenants := reasons{}
	parts := reasons{}
	f.awaited = map[string]string{}
	kept := map[tenant.Prefix]*followed{}
	for i := range places {
		p := &places[i]
		if last := f.followed[p.Prefix]; p.Follows && last != nil {
			kept[p.Prefix] = last
			if last.refusal != nil {
				p.Skipped = errcode.Text(last.refusal)
			}
			for name, why := range last.LeftOut {
				part := report.PartOfTenant(p.Name, p.Prefix.CutFromText(name))
				parts[part] = why
				f.awaited[part] = last.Awaits[name]
			}
		}
		if p.Skipped != "" {
			tenants[p.Name] = p.Skipped
		}
	}
	for _, row := range rows {
		if row.State.IsCopied() && kept[row.Prefix] != nil {
			parts[report.FenceOfTenant(row.Name)] = "the source is itself a standby, so taking the tenant over here does not stop the writes in its primary"
		}
	}
	listed := lists.Index(rows, func(row mirror.SourceTenant) (tenant.Prefix, bool) { return row.Prefix, !row.Deleted })
	for p, state := range plan.TenantsOf(image, link) {
		if !state.IsCopied() || listed[p] {
			continue
		}
		name := image.Tenants().Get(p).Name
		if why := tenants[name]; why != "" {
			tenants[name+" (recreated)"] = why
		}
		tenants[name] = "the source does not have it, and has no record of its deletion"
		if state.SourceDeleted {
			kept[p] = f.followed[p]
			tenants[name] = "the source has deleted it, so it was suspended here; delete it, or fail it over and resume it"
		}
		lacking = append(lacking, plan.Place{SelectedTenant: report.SelectedTenant{Name: name, Prefix: p, Skipped: tenants[name]}})
	}
	f.followed = kept
	f.status.setShared(plan.SharedTopics(rows))
	f.status.skip(report.SkippedTenant, tenants)
	f.status.skip(report.SkippedOfTenant, parts)
	return lacking
}
