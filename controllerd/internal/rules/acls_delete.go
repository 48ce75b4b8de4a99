package rules

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
)

const (
	// maxACLMatches and maxACLMatchBytes bound a DeleteAcls response, which lists an ACL once for every filter that matches it.
	maxACLMatches, maxACLMatchBytes = 10 * maxRecordsPerOperation, 16 << 20
	// maxACLComparisons bounds the time of a request whose filters the indexes do not help: about a tenth of a second.
	maxACLComparisons = 10_000_000
)

// deletable is an ACL that a DeleteAcls request can reach.
type deletable struct {
	acl.Binding
	id      uuid.UUID
	removed bool
}

// aclCandidates indexes the ACLs for one request, so that a filter is compared only with those that it may match.
type aclCandidates struct {
	all, covering               []*deletable
	byName, byPrincipal, byHost map[string][]*deletable
}

func newACLCandidates() *aclCandidates {
	return &aclCandidates{byName: map[string][]*deletable{}, byPrincipal: map[string][]*deletable{}, byHost: map[string][]*deletable{}}
}

func (c *aclCandidates) add(d *deletable) {
	c.all = append(c.all, d)
	c.byPrincipal[d.Principal] = append(c.byPrincipal[d.Principal], d)
	c.byHost[d.Host] = append(c.byHost[d.Host], d)
	if d.PatternType == acl.Prefixed || d.Name == acl.Wildcard {
		c.covering = append(c.covering, d)
	}
	c.byName[d.Name] = append(c.byName[d.Name], d)
}

// aclCandidates indexes the ACLs that a client's filters can reach.
func (m *Manager) aclCandidates(filters []kmsg.DeleteACLsRequestFilter, client tenant.Prefix) *aclCandidates {
	named := map[string]bool{}
	for _, f := range filters {
		if f.Principal != nil && client == "" {
			named[*f.Principal] = true
		}
	}
	c := newACLCandidates()
	for r := range m.image.ACLs() {
		if tenant.PrefixOfPrincipal(r.Principal) != client && !named[r.Principal] {
			continue
		}
		c.add(&deletable{Binding: acl.FromRecord(r), id: r.ID})
	}
	return c
}

// of returns the shortest list that has all ACLs which a filter matches.
func (c *aclCandidates) of(f *acl.Filter) []*deletable {
	list := c.all
	narrow := func(index map[string][]*deletable, key *string) {
		if key != nil && len(index[*key]) < len(list) {
			list = index[*key]
		}
	}
	narrow(c.byPrincipal, f.Principal)
	narrow(c.byHost, f.Host)
	if f.ResourcePatternType != kmsg.ACLResourcePatternTypeMatch {
		narrow(c.byName, f.ResourceName)
	} else if f.ResourceName != nil && len(c.covering)+len(c.byName[*f.ResourceName]) < len(list) {
		list = append([]*deletable(nil), c.covering...)
		for _, d := range c.byName[*f.ResourceName] {
			if d.PatternType != acl.Prefixed && d.Name != acl.Wildcard {
				list = append(list, d)
			}
		}
	}
	return list
}

// DeleteACLs removes the ACLs that match any filter of a request, together.
func (m *Manager) DeleteACLs(req *kmsg.DeleteACLsRequest, client tenant.Prefix) Decision {
	reject := func(format string, limit int) Decision {
		return Decision{Reply: api.ErrorResponse(req, errcode.InvalidRequest.Errorf(format, limit))}
	}
	if len(req.Filters) > maxRecordsPerOperation {
		return reject("Cannot apply more than %d filters in a single delete operation.", maxRecordsPerOperation)
	}
	index := m.aclCandidates(req.Filters, client)
	resp := &kmsg.DeleteACLsResponse{Version: req.Version, Results: make([]kmsg.DeleteACLsResponseResult, len(req.Filters))}
	d := Decision{Reply: resp, Atomic: true}
	var comparisons, matches, matchBytes int
	for k := range req.Filters {
		filter := (*acl.Filter)(&req.Filters[k])
		result := &resp.Results[k]
		result.ErrorCode, result.ErrorMessage = errcode.Fields(filter.Validate())
		if result.ErrorCode != 0 {
			continue
		}
		candidates := index.of(filter)
		for _, b := range candidates {
			if !filter.Matches(&b.Binding) || !filter.Reaches(client, &b.Binding) {
				continue
			}
			result.MatchingACLs = append(result.MatchingACLs, kmsg.DeleteACLsResponseResultMatchingACL{
				ResourceType: b.Type, ResourceName: b.Name, ResourcePatternType: b.PatternType,
				Principal: b.Principal, Host: b.Host, Operation: b.Operation, PermissionType: b.Permission,
			})
			matchBytes += len(b.Name) + len(b.Principal) + len(b.Host)
			if !b.removed {
				b.removed = true
				d.Records = append(d.Records, &metarecord.RemoveAccessControlEntryRecord{ID: b.id})
			}
		}
		comparisons += len(candidates)
		matches += len(result.MatchingACLs)
		switch {
		case len(d.Records) > maxRecordsPerOperation:
			return reject("Cannot remove more than %d acls in a single delete operation.", maxRecordsPerOperation)
		case matches > maxACLMatches:
			return reject("The filters of a single delete operation may have at most %d matches in all.", maxACLMatches)
		case matchBytes > maxACLMatchBytes:
			return reject("The matches of a single delete operation may have at most %d bytes in all.", maxACLMatchBytes)
		case comparisons > maxACLComparisons:
			return reject("The filters need more than %d comparisons. Send fewer, or name a resource or principal in each.", maxACLComparisons)
		}
	}
	if len(d.Records) > 0 {
		m.logger.Info("deleting ACLs", "count", len(d.Records))
	}
	return d
}
