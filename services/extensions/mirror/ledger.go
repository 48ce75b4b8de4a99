package mirror

import (
	"fmt"

	"chancery.example/chancery.git/services/kafka/acl"
)

// CreatedResource returns the name of the config resource with a link's ledger. The ledger lists the ACLs, quotas, group configs and fences that
// the link has made, so that the link later removes only those, and nothing that an operator has set by hand.
func CreatedResource(link string) string { return "created:" + link }

// The values of an ACL in a ledger.
const (
	// ACLCreating may not have been created yet.
	ACLCreating = "creating"
	ACLCreated  = "created"
	// ACLAdopted was found in both clusters.
	ACLAdopted = "adopted"
)

const aclKeyFormat = "acl:%d %d %d %d %q %q %q"

// ACLKey returns the key of an ACL in a ledger.
func ACLKey(b acl.Binding) string {
	return fmt.Sprintf(aclKeyFormat, b.Permission, b.Operation, b.Type, b.PatternType, b.Name, b.Principal, b.Host)
}

// ParseACLKey reverses ACLKey, and reports whether the key is one of those.
func ParseACLKey(key string) (b acl.Binding, ok bool) {
	_, err := fmt.Sscanf(key, aclKeyFormat, &b.Permission, &b.Operation, &b.Type, &b.PatternType, &b.Name, &b.Principal, &b.Host)
	return b, err == nil
}
