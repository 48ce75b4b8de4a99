package acls

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/controllerd/internal/batchlimit"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
)

const (
	// maxACLMatches and maxACLMatchBytes bound a DeleteAcls response, which lists an ACL once for every filter that matches it.
	maxACLMatches, maxACLMatchBytes = 10 * batchlimit.MaxRecords, 16 << 20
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
	// covering has the ACLs that can apply to a resource of another name than their own: prefixed ones, and the wildcard.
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

// reachable indexes the ACLs that a client's filters can reach: those of its own tenant. A client outside tenants also reaches a tenant's
// ACLs by naming their principal.
func reachable(image *metadata.Image, filters []kmsg.DeleteACLsRequestFilter, client tenant.Prefix) *aclCandidates {
	named := map[string]bool{}
	for _, f := range filters {
		if f.Principal != nil && client == "" {
			named[*f.Principal] = true
		}
	}
	c := newACLCandidates()
	for r := range image.ACLs() {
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

// Delete removes the ACLs that match any filter of a request, together.
func Delete(image *metadata.Image, req *kmsg.DeleteACLsRequest, client tenant.Prefix) ([]metarecord.Record, kmsg.Response) {
	reject := func(format string, limit int) ([]metarecord.Record, kmsg.Response) {
		return nil, api.ErrorResponse(req, errcode.InvalidRequest.Errorf(format, limit))
	}
	if len(req.Filters) > batchlimit.MaxRecords {
		return reject("Cannot apply more than %d filters in a single delete operation.", batchlimit.MaxRecords)
	}
	index := reachable(image, req.Filters, client)
	resp := &kmsg.DeleteACLsResponse{Version: req.Version, Results: make([]kmsg.DeleteACLsResponseResult, len(req.Filters))}
	var records []metarecord.Record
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
				records = append(records, &metarecord.RemoveAccessControlEntryRecord{ID: b.id})
			}
		}
		comparisons += len(candidates)
		matches += len(result.MatchingACLs)
		switch {
		case len(records) > batchlimit.MaxRecords:
			return reject("Cannot remove more than %d acls in a single delete operation.", batchlimit.MaxRecords)
		case matches > maxACLMatches:
			return reject("The filters of a single delete operation may have at most %d matches in all.", maxACLMatches)
		case matchBytes > maxACLMatchBytes:
			return reject("The matches of a single delete operation may have at most %d bytes in all.", maxACLMatchBytes)
		case comparisons > maxACLComparisons:
			return reject("The filters need more than %d comparisons. Send fewer, or name a resource or principal in each.", maxACLComparisons)
		}
	}
	return records, resp
}
