package reports

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/rpc/reportrpc"
)

// A serialized record names its schema only by an id, and each tenant and each cluster has a registry with ids of its own. So when records
// reach the readers of another registry, id 7 may mean another schema there, and they would be decoded wrongly. That is a collision.
// Records cross over in three ways: a topic is shared with another tenant, restored into another tenant, or mirrored by a link that does
// not copy the source's registry.
//
// This file finds collisions, for what exists and for a proposed share, restore or link. The reader is the tenant whose registry decodes
// the records.

// collisions gathers the report. Its methods may run concurrently.
type collisions struct {
	from  *reportrpc.Gatherer
	image metadata.Reader
	// topics, unless empty, are the only ones that are compared.
	topics []string

	mu  sync.Mutex
	out report.Result[report.SchemaCollision]
}

// schemaCollisions makes report.SchemaCollisions. Comparisons that could not be made are named in Missing.
func schemaCollisions(ctx context.Context, r request, q report.CollisionsQuery) (_ report.Result[report.SchemaCollision], err error) {
	ctx, cancel := context.WithTimeout(ctx, reportrpc.Timeout)
	defer cancel()
	c := &collisions{from: r.from, image: r.from.Image()}
	switch {
	case q.ProposedLink != nil:
		err = c.ofProposedLink(ctx, r, q)
	case q.Restore != nil:
		err = c.ofProposedRestore(ctx, r, q)
	default:
		err = c.ofAll(ctx, r, q)
	}
	slices.SortFunc(c.out.Rows, func(a, b report.SchemaCollision) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Reader, b.Reader))
	})
	slices.Sort(c.out.Missing)
	c.out.Missing = slices.Compact(c.out.Missing)
	return c.out, err
}

// CheckShare refuses a request for a new share whose schema ids mean other schemas for the reader, unless it accepts that. It takes
// the acceptance out of the request. Other requests, and those that the controller will refuse, pass.
func CheckShare(ctx context.Context, from *reportrpc.Gatherer, change *kmsg.IncrementalAlterConfigsRequestResource) error {
	action, _, asked := tenant.ParseRequest(*change)
	if !tenant.IsRequest(*change) || action != tenant.Share {
		return nil
	}
	tenant.RemoveFromRequest(change, tenant.AcceptCollisionsKey)
	if strings.EqualFold(asked[tenant.AcceptCollisionsKey], "true") {
		return nil
	}
	c := &collisions{from: from, image: from.Image()}
	stored, _ := tenantname.ForOperator(c.image.Tenants()).Resolve(tenantname.Topic, asked[tenant.SharedTopicKey]) // It is then no topic's name.
	topic := c.image.TopicByName(stored)
	reader := c.image.Tenants().Named(change.ResourceName)
	if topic == nil || reader == nil || c.image.SharedWith(reader.Prefix).Topic(topic.ID) != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, reportrpc.Timeout)
	defer cancel()
	ownersName := tenant.PrefixOf(stored).Cut(stored)
	c.compare(ctx, report.SchemaCollision{Topic: stored, SharedAs: cmp.Or(asked[tenant.SharedAsKey], ownersName)}, reader.Prefix)
	shown := request{from: from}.names().Show
	switch {
	case len(c.out.Rows) > 0:
		return errcode.PolicyViolation.Errorf("%s", shown(c.out.Rows[0].Refusal()))
	case len(c.out.Missing) > 0:
		return errcode.PolicyViolation.Errorf("%s; try again, or accept the risk with --%s", shown(c.out.Missing[0]), tenant.AcceptCollisionsKey)
	}
	return nil
}

// ofAll compares all existing mirrors, shares and restored topics.
func (c *collisions) ofAll(ctx context.Context, r request, q report.CollisionsQuery) error {
	if err := r.needOperator(); err != nil {
		return err
	}
	c.topics = q.Topics
	var links sync.WaitGroup
	for _, link := range c.image.Mirrors().Links() {
		links.Go(func() { c.ofLink(ctx, link) })
	}
	for _, reader := range c.image.Tenants().All() {
		for _, t := range c.image.SharedWith(reader.Prefix).All() {
			c.compare(ctx, report.SchemaCollision{Topic: c.image.Topic(t.ID).Name, SharedAs: reader.Prefix.Cut(t.Name)}, reader.Prefix)
		}
	}
	for id, state := range c.image.Mirrors().Topics() {
		if t := c.image.Topic(id); t != nil && state.Restore != nil && !state.Restore.Cluster {
			c.compare(ctx, report.SchemaCollision{Topic: t.Name, RestoredFrom: state.Restore.Topic}, tenant.PrefixOf(t.Name))
		}
	}
	links.Wait()
	c.out.Rows = keep(c.out.Rows, func(row *report.SchemaCollision) bool { return r.Access.Allows(acl.Describe, acl.Topic, row.Topic) })
	return nil
}

func (c *collisions) ofProposedRestore(ctx context.Context, r request, q report.CollisionsQuery) error {
	if len(q.Topics) != 1 || r.Tenant != "" || r.Access.Denies(acl.Read, acl.Topic, q.Topics[0]) {
		return errcode.TopicAuthorizationFailed.Errorf("This report needs Read permission on one topic, and is not for tenants.")
	}
	row := report.SchemaCollision{Topic: q.Restore.Topic, RestoredFrom: q.Topics[0]}
	owner := tenant.PrefixOf(row.RestoredFrom)
	reader := tenant.PrefixOf(row.Topic)
	c.compare(ctx, row, reader)
	registry := c.registryOf(reader)
	if owner == "" || c.image.Tenants().Get(owner) != nil || registry == nil {
		return nil
	}
	// The topic's tenant has been deleted, so there is no registry to compare with. That is harmless only if the reader's registry was
	// restored from that tenant's.
	if state := c.image.Mirrors().Topic(registry.ID); state == nil || state.Restore == nil || !owner.Owns(state.Restore.Topic) {
		c.note(row, reader, fmt.Errorf("the registry of topic %s was deleted with its tenant", row.RestoredFrom))
	}
	return nil
}

// ofProposedLink compares the topics that a proposed link selects, and that do not exist here yet.
func (c *collisions) ofProposedLink(ctx context.Context, r request, q report.CollisionsQuery) error {
	link := q.ProposedLink
	if err := r.MayChangeLink(link); err != nil {
		return err
	}
	link.Prefix = ""
	if t := c.image.Tenants().Named(link.Tenant); t != nil {
		link.Prefix = t.Prefix
	}
	if !c.hasOwnRegistry(link) {
		return nil
	}
	source, err := tryLink(ctx, r, report.SourceSchemas, report.ProposedLinkQuery{ProposedLink: link, Query: q.Query})
	c.compareSource(ctx, link, source, func(local *metadata.Topic) bool { return local == nil })
	return err
}

func (c *collisions) ofLink(ctx context.Context, link *mirror.Link) {
	isMirror := func(local *metadata.Topic) bool { return c.isMirrorOf(link, local) && c.covers(local.Name) }
	copies := false
	for id := range c.image.Mirrors().Topics() {
		copies = copies || isMirror(c.image.Topic(id))
	}
	if copies && c.hasOwnRegistry(link) {
		source, _ := reportrpc.AskOne(ctx, c.from, mtls.Mirroring, report.SourceSchemas, report.ProposedLinkQuery{ProposedLink: link})
		c.compareSource(ctx, link, source, isMirror)
	}
}

func (c *collisions) covers(topic string) bool {
	return len(c.topics) == 0 || slices.Contains(c.topics, topic)
}

// registryOf returns the topic of a registry, or nil if that has no schemas.
func (c *collisions) registryOf(p tenant.Prefix) *metadata.Topic {
	return c.image.TopicByName(p.Add(configdef.SchemaTopic))
}

// hasOwnRegistry reports whether the place to which a link leads has schemas that the link does not copy from its source.
func (c *collisions) hasOwnRegistry(link *mirror.Link) bool {
	registry := c.registryOf(link.Prefix)
	return registry != nil && !c.isMirrorOf(link, registry)
}

func (c *collisions) isMirrorOf(link *mirror.Link, t *metadata.Topic) bool {
	if t == nil {
		return false
	}
	state := c.image.Mirrors().Topic(t.ID)
	return state.IsMirror() && state.Link == link.Name
}

// compare completes a row whose records come from another registry of this cluster.
func (c *collisions) compare(ctx context.Context, row report.SchemaCollision, reader tenant.Prefix) {
	origin := cmp.Or(row.RestoredFrom, row.Topic)
	holder := row.Topic
	owner := tenant.PrefixOf(origin)
	if owner == reader || !c.covers(row.Topic) || c.registryOf(owner) == nil || c.registryOf(reader) == nil {
		return
	}
	// holder is the topic that has the records. Before a restore, that is still the original.
	if c.image.TopicByName(holder) == nil {
		holder = origin
	}
	var err error
	row.IDs, err = c.from.Schemas.Collisions(ctx, origin, holder, reader)
	c.note(row, reader, err)
}

// compareSource compares the schemas of a link's source with the registry here. It skips a topic unless counts is true for its local topic,
// which may be nil.
func (c *collisions) compareSource(ctx context.Context, link *mirror.Link, source report.Result[report.TopicSchemas], counts func(*metadata.Topic) bool) {
	for _, sentence := range source.Missing {
		c.note(report.SchemaCollision{}, link.Prefix, fmt.Errorf("%s (link %s)", sentence, link.Name))
	}
	for _, t := range source.Rows {
		row := report.SchemaCollision{Topic: link.Prefix.Add(t.Topic), Link: link.Name}
		if !counts(c.image.TopicByName(row.Topic)) {
			continue
		}
		var err error
		row.IDs, err = c.from.Schemas.Contradicts(ctx, link.Prefix, t.Meanings)
		c.note(row, link.Prefix, err)
	}
}

// note adds the outcome of one comparison to the report: the row if it has colliding ids, or the reason why the comparison failed.
func (c *collisions) note(row report.SchemaCollision, reader tenant.Prefix, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if t := c.image.Tenants().Get(reader); t != nil {
		row.Reader = t.Name
	}
	if err != nil {
		c.out.Missing = append(c.out.Missing, "schema ids were not compared, because "+err.Error())
	} else if len(row.IDs) > 0 {
		c.out.Rows = append(c.out.Rows, row)
	}
}
