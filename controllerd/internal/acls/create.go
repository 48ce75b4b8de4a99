// Package acls creates and deletes ACLs.
//
// It is pure, like package rules, which gives it the requests.
package acls

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/controllerd/internal/batchlimit"
	"chancery.example/chancery.git/controllerd/internal/tenantlimit"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/feature"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// Create adds the valid ACLs of a request together. Creating an existing ACL succeeds without a record.
func Create(image *metadata.Image, req *kmsg.CreateACLsRequest, newID func() uuid.UUID, granted *tenantlimit.Grants,
) ([]metarecord.Record, kmsg.Response) {
	resp := &kmsg.CreateACLsResponse{Version: req.Version}
	var records []metarecord.Record
	added := map[acl.Binding]bool{}
	for _, c := range req.Creations {
		b := acl.Binding{
			Pattern:   acl.Pattern{Type: c.ResourceType, Name: c.ResourceName, PatternType: c.ResourcePatternType},
			Principal: c.Principal, Host: c.Host, Operation: c.Operation, Permission: c.PermissionType,
		}
		result := kmsg.CreateACLsResponseResult{ErrorMessage: new("")}
		if err := b.Validate(image.FeatureLevel(feature.MetadataVersion)); err != nil {
			result.ErrorCode, result.ErrorMessage = errcode.Fields(err)
		} else if !added[b] && !image.ACLIndex().Contains(b) {
			record := b.Record(newID())
			if err := granted.Grant(metadata.ACLCharge(record)); err != nil {
				result.ErrorCode, result.ErrorMessage = errcode.Fields(err)
			} else {
				added[b] = true
				records = append(records, record)
			}
		}
		if err := batchlimit.Check(records); err != nil {
			return nil, api.ErrorResponse(req, err)
		}
		resp.Results = append(resp.Results, result)
	}
	return records, resp
}
