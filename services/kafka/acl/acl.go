// Package acl evaluates access control lists as Kafka's StandardAuthorizer does.
//
// It owns what makes an ACL valid, which ACLs a filter selects, and whether a subject may perform an operation on a
// resource. It must never know which request is being authorized, nor log a decision.
package acl

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// Operation is what a subject wants to do with a resource.
type Operation = kmsg.ACLOperation

// The operations. All appears only in ACLs.
const (
	All             = kmsg.ACLOperationAll
	Read            = kmsg.ACLOperationRead
	Write           = kmsg.ACLOperationWrite
	Create          = kmsg.ACLOperationCreate
	Delete          = kmsg.ACLOperationDelete
	Alter           = kmsg.ACLOperationAlter
	Describe        = kmsg.ACLOperationDescribe
	ClusterAction   = kmsg.ACLOperationClusterAction
	DescribeConfigs = kmsg.ACLOperationDescribeConfigs
	AlterConfigs    = kmsg.ACLOperationAlterConfigs
	IdempotentWrite = kmsg.ACLOperationIdempotentWrite
	CreateTokens    = kmsg.ACLOperationCreateTokens
	DescribeTokens  = kmsg.ACLOperationDescribeTokens
	TwoPhaseCommit  = Operation(15)
)

// The operations that apply to a resource type, as the bit sets of the authorized-operations fields.
const (
	TopicOperations   int32 = 1<<Read | 1<<Write | 1<<Create | 1<<Delete | 1<<Alter | 1<<Describe | 1<<DescribeConfigs | 1<<AlterConfigs
	GroupOperations   int32 = 1<<Read | 1<<Delete | 1<<Describe | 1<<DescribeConfigs | 1<<AlterConfigs
	ClusterOperations int32 = 1<<Create | 1<<Alter | 1<<Describe | 1<<ClusterAction | 1<<DescribeConfigs | 1<<AlterConfigs | 1<<IdempotentWrite
)

// ResourceType is a kind of resource.
type ResourceType = kmsg.ACLResourceType

// The resource types.
const (
	Topic           = kmsg.ACLResourceTypeTopic
	Group           = kmsg.ACLResourceTypeGroup
	Cluster         = kmsg.ACLResourceTypeCluster
	TransactionalID = kmsg.ACLResourceTypeTransactionalId
	DelegationToken = kmsg.ACLResourceTypeDelegationToken
	User            = kmsg.ACLResourceTypeUser
)

// The pattern types and permissions of ACLs.
const (
	Literal  = kmsg.ACLResourcePatternTypeLiteral
	Prefixed = kmsg.ACLResourcePatternTypePrefixed
	Allow    = kmsg.ACLPermissionTypeAllow
	Deny     = kmsg.ACLPermissionTypeDeny
)

const (
	// ClusterName is the name of the one resource of type Cluster.
	ClusterName = "kafka-cluster"
	// Wildcard matches every resource name in a literal pattern, and every host.
	Wildcard = "*"
	// Everyone matches every principal.
	Everyone = "User:*"
)

// Pattern is the set of resources that an ACL applies to.
type Pattern struct {
	Type        ResourceType
	Name        string
	PatternType kmsg.ACLResourcePatternType
}

// Covers reports whether the pattern includes a resource name of its type.
func (p Pattern) Covers(name string) bool {
	if p.PatternType == Prefixed {
		return strings.HasPrefix(name, p.Name)
	}
	return p.Name == name || p.Name == Wildcard
}

// Binding is one ACL.
type Binding struct {
	Pattern
	Principal string
	// Host is the wildcard, an IP address or a CIDR range. Anything else is stored, but matches no client.
	Host       string
	Operation  Operation
	Permission kmsg.ACLPermissionType
}

// String names an ACL for people.
func (b Binding) String() string {
	return fmt.Sprintf("%s %s %s from %s on %s %s %s", b.Permission, b.Operation, b.Principal, b.Host, b.PatternType, b.Type, b.Name)
}

func (b *Binding) tenant() tenant.Prefix { return tenant.PrefixOfPrincipal(b.Principal) }

// FromRecord returns the ACL in a metadata record.
func FromRecord(r *metarecord.AccessControlEntryRecord) Binding {
	return Binding{
		Pattern:   Pattern{ResourceType(r.ResourceType), r.ResourceName, kmsg.ACLResourcePatternType(r.PatternType)},
		Principal: r.Principal, Host: r.Host, Operation: Operation(r.Operation), Permission: kmsg.ACLPermissionType(r.PermissionType),
	}
}

// Record returns the metadata record that adds the ACL.
func (b Binding) Record(id uuid.UUID) *metarecord.AccessControlEntryRecord {
	return &metarecord.AccessControlEntryRecord{
		ID: id, ResourceType: int8(b.Type), ResourceName: b.Name, PatternType: int8(b.PatternType),
		Principal: b.Principal, Host: b.Host, Operation: int8(b.Operation), PermissionType: int8(b.Permission),
	}
}

// cidrMetadataVersion is metadata.version 4.4-IV1, the first with CIDR hosts (KIP-1276).
const cidrMetadataVersion = 32

// maxTextBytes is the longest string that a metadata record can hold.
const maxTextBytes = 1<<15 - 1

// Validate returns why the ACL cannot be created at a metadata.version, or nil.
func (b Binding) Validate(metadataVersion int16) error {
	invalid := errcode.InvalidRequest.Errorf
	switch {
	case max(len(b.Name), len(b.Principal), len(b.Host)) > maxTextBytes:
		return invalid("The resource name, principal and host may have at most %d bytes each", maxTextBytes)
	case b.Type == Cluster && b.Name != ClusterName:
		return invalid("The only valid name for the CLUSTER resource is %s", ClusterName)
	case b.Name == "":
		return invalid("Invalid empty resource name")
	case b.Type < Topic || b.Type > User:
		return invalid("Invalid resourceType %s", b.Type)
	case b.PatternType != Literal && b.PatternType != Prefixed:
		return invalid("Invalid patternType %s", b.PatternType)
	case b.Operation < All || b.Operation > TwoPhaseCommit:
		return invalid("Invalid operation %s", b.Operation)
	case b.Permission != Allow && b.Permission != Deny:
		return invalid("Invalid permissionType %s", b.Permission)
	case !strings.Contains(b.Principal, ":"):
		return invalid("Could not parse principal from `%s` (no colon is present separating the principal type from the principal name)", b.Principal)
	case b.Host == "":
		return invalid("Host pattern cannot be null or empty")
	case !strings.Contains(b.Host, "/"):
		return nil
	case metadataVersion < cidrMetadataVersion:
		return errcode.UnsupportedVersion.Errorf("CIDR-based ACL host patterns require metadata version 4.4-IV1 or higher.")
	}
	if _, err := netip.ParsePrefix(b.Host); err != nil {
		return invalid("Invalid CIDR notation '%s': expected an address and a prefix length, such as 10.0.0.0/8", b.Host)
	}
	return nil
}

// decides reports whether the ACL is about an operation. Only ALLOW implies other operations.
func (b *Binding) decides(op Operation) bool {
	switch b.Operation {
	case op, All:
		return true
	case Read, Write, Delete, Alter:
		return op == Describe && b.Permission == Allow
	case AlterConfigs:
		return op == DescribeConfigs && b.Permission == Allow
	default:
		return false
	}
}
