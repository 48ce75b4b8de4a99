package acls

import (
	"slices"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/controllerd/internal/tenantlimit"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

func TestCreateAndDeleteACLs(t *testing.T) {
	loader := metadata.NewLoader(metadata.Empty("c"))
	prefixes := func(n int) (list []kmsg.CreateACLsRequestCreation) {
		for i := range n {
			list = append(list, kmsg.CreateACLsRequestCreation{
				ResourceType: acl.Topic, ResourceName: strconv.Itoa(i), ResourcePatternType: acl.Prefixed,
				Principal: "User:a", Host: "*", Operation: acl.Read, PermissionType: acl.Allow,
			})
		}
		return list
	}
	create := func(list []kmsg.CreateACLsRequestCreation) kmsg.Request {
		return &kmsg.CreateACLsRequest{Creations: list}
	}
	remove := func(times int, name *string, pattern kmsg.ACLResourcePatternType) kmsg.Request {
		filter := kmsg.DeleteACLsRequestFilter{ResourceType: acl.Topic, ResourceName: name, ResourcePatternType: pattern, Operation: acl.Read, PermissionType: acl.Allow}
		return &kmsg.DeleteACLsRequest{Filters: slices.Repeat([]kmsg.DeleteACLsRequestFilter{filter}, times)}
	}
	for _, step := range []struct {
		name    string
		req     kmsg.Request
		code    errcode.Code
		records int
	}{
		{"too many", create(prefixes(10_001)), errcode.PolicyViolation, 0},
		{"repeated in a request", create(slices.Repeat(prefixes(2), 2)), errcode.None, 2},
		{"an invalid one beside valid ones", create(append(make([]kmsg.CreateACLsRequestCreation, 1), prefixes(3)...)), errcode.InvalidRequest, 1},
		{"existing ones do not count", create(prefixes(10_003)), errcode.None, 10_000},
		{"deleting too many", remove(1, nil, acl.Prefixed), errcode.InvalidRequest, 0},
		{"too many filters", remove(10_001, new("x"), acl.Prefixed), errcode.InvalidRequest, 0},
		{"an undefined pattern type", remove(1, nil, 9), errcode.InvalidRequest, 0},
		{"another pattern type", remove(1, new("77"), acl.Literal), errcode.None, 0},
		{"any pattern type", remove(1, new("77"), kmsg.ACLResourcePatternTypeAny), errcode.None, 1},
		{"all that cover a name, twice", remove(2, new("123x"), kmsg.ACLResourcePatternTypeMatch), errcode.None, 3},
		{"too many matches", remove(11, nil, acl.Prefixed), errcode.InvalidRequest, 0},
		{"a deleted one again", create(prefixes(2)), errcode.None, 1},
	} {
		var records []metarecord.Record
		var resp kmsg.Response
		var code int16
		image := loader.Image()
		switch req := step.req.(type) {
		case *kmsg.CreateACLsRequest:
			records, resp = Create(image, req, uuid.Random, tenantlimit.NewGrants(image, nil))
			code = resp.(*kmsg.CreateACLsResponse).Results[0].ErrorCode
		case *kmsg.DeleteACLsRequest:
			records, resp = Delete(image, req, "")
			code = resp.(*kmsg.DeleteACLsResponse).Results[0].ErrorCode
		}
		if errcode.Code(code) != step.code || len(records) != step.records {
			t.Fatalf("%s: got %s and %d records, want %s and %d", step.name, errcode.Code(code), len(records), step.code, step.records)
		}
		if err := loader.Add(loader.NextOffset(), 1, records); err != nil {
			t.Fatal(err)
		}
		loader.Take()
	}
}
