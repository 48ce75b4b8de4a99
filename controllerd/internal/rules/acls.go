package rules

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/feature"
)

// CreateACLs adds the valid ACLs of a request together. Creating an existing ACL succeeds without a record.
func (m *Manager) CreateACLs(req *kmsg.CreateACLsRequest) Decision {
	resp := &kmsg.CreateACLsResponse{Version: req.Version}
	d := Decision{Reply: resp, Atomic: true}
	added := map[acl.Binding]bool{}
	granted := m.newGrants()
	for _, c := range req.Creations {
		b := acl.Binding{
			Pattern:   acl.Pattern{Type: c.ResourceType, Name: c.ResourceName, PatternType: c.ResourcePatternType},
			Principal: c.Principal, Host: c.Host, Operation: c.Operation, Permission: c.PermissionType,
		}
		result := kmsg.CreateACLsResponseResult{ErrorMessage: new("")}
		if err := b.Validate(m.image.FeatureLevel(feature.MetadataVersion)); err != nil {
			result.ErrorCode, result.ErrorMessage = errcode.Fields(err)
		} else if !added[b] && !m.image.ACLIndex().Contains(b) {
			record := b.Record(m.newID())
			if err := granted.Grant(metadata.ACLCharge(record)); err != nil {
				result.ErrorCode, result.ErrorMessage = errcode.Fields(err)
			} else {
				added[b] = true
				d.Records = append(d.Records, record)
			}
		}
		if err := tooMany(d.Records); err != nil {
			return refuseAll(req, err)
		}
		resp.Results = append(resp.Results, result)
	}
	if len(d.Records) > 0 {
		m.logger.Info("creating ACLs", "count", len(d.Records))
	}
	return d
}
