package rules

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/feature"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/lib/metadata"
)

// maxACLMatches bounds a DeleteAcls response, which lists an ACL once for every filter that matches it.
const maxACLMatches = 10 * maxRecordsPerOperation

// CreateACLs adds the valid ACLs of a request together. Creating an existing ACL succeeds without a record.
func (m *Manager) CreateACLs(req *kmsg.CreateACLsRequest) Decision {
	resp := &kmsg.CreateACLsResponse{Version: req.Version}
	d := Decision{Reply: resp, Atomic: true}
	added, granted := map[acl.Binding]bool{}, grants{}
	for _, c := range req.Creations {
		b := acl.Binding{
			Pattern:   acl.Pattern{Type: c.ResourceType, Name: c.ResourceName, PatternType: c.ResourcePatternType},
			Principal: c.Principal, Host: c.Host, Operation: c.Operation, Permission: c.PermissionType,
		}
		result := kmsg.CreateACLsResponseResult{ErrorMessage: new("")}
		if err := b.Validate(m.image.FeatureLevel(feature.MetadataVersion)); err != nil {
			result.ErrorCode, result.ErrorMessage = fail(err)
		} else if !added[b] && !m.image.ACLIndex().Contains(b) {
			record := b.Record(m.newID())
			if err := m.grant(granted, metadata.ACLCharge(record)); err != nil {
				result.ErrorCode, result.ErrorMessage = fail(err)
			} else {
				added[b], d.Records = true, append(d.Records, record)
			}
		}
		if err := tooMany(d.Records); err != nil {
			return Decision{Reply: api.ErrorResponse(req, err)}
		}
		resp.Results = append(resp.Results, result)
	}
	if len(d.Records) > 0 {
		m.logger.Info("creating ACLs", "count", len(d.Records))
	}
	return d
}

// DeleteACLs removes the ACLs that match any filter of a request, together.
func (m *Manager) DeleteACLs(req *kmsg.DeleteACLsRequest, client tenant.Prefix) Decision {
	reject := func(format string, limit int) Decision {
		return Decision{Reply: api.ErrorResponse(req, errcode.InvalidRequest.Errorf(format, limit))}
	}
	if len(req.Filters) > maxRecordsPerOperation {
		return reject("Cannot apply more than %d filters in a single delete operation.", maxRecordsPerOperation)
	}
	records := slices.Collect(m.image.ACLs())
	bindings, removed := make([]acl.Binding, len(records)), make([]bool, len(records))
	for i, r := range records {
		bindings[i] = acl.FromRecord(r)
	}
	resp := &kmsg.DeleteACLsResponse{Version: req.Version, Results: make([]kmsg.DeleteACLsResponseResult, len(req.Filters))}
	d := Decision{Reply: resp, Atomic: true}
	matches := 0
	for k := range req.Filters {
		filter, result := (*acl.Filter)(&req.Filters[k]), &resp.Results[k]
		if result.ErrorCode, result.ErrorMessage = fail(filter.Validate()); result.ErrorCode != 0 {
			continue
		}
		for i := range bindings {
			b := &bindings[i]
			if !filter.Matches(b) || !filter.Reaches(client, b) {
				continue
			}
			result.MatchingACLs = append(result.MatchingACLs, kmsg.DeleteACLsResponseResultMatchingACL{
				ResourceType: b.Type, ResourceName: b.Name, ResourcePatternType: b.PatternType,
				Principal: b.Principal, Host: b.Host, Operation: b.Operation, PermissionType: b.Permission,
			})
			if !removed[i] {
				removed[i] = true
				d.Records = append(d.Records, &metarecord.RemoveAccessControlEntryRecord{ID: records[i].ID})
			}
		}
		switch matches += len(result.MatchingACLs); {
		case len(d.Records) > maxRecordsPerOperation:
			return reject("Cannot remove more than %d acls in a single delete operation.", maxRecordsPerOperation)
		case matches > maxACLMatches:
			return reject("The filters of a single delete operation may have at most %d matches in all.", maxACLMatches)
		}
	}
	if len(d.Records) > 0 {
		m.logger.Info("deleting ACLs", "count", len(d.Records))
	}
	return d
}
