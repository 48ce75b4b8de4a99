package namespace

import (
	"crypto/sha256"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// The cluster stores a tenant's names with the tenant's prefix. The functions addTo... put the prefix on a name in a request, and
// cutFrom... take it off a name in a response. For most fields, one rule in rules.go is enough. This file has the fields that fields.txt
// marks byType, whose translation depends on another field of their struct. The name of a config resource, for example, gets the prefix if
// its type is topic, but not if it is broker.

// byType translates one config resource, quota entity or log directory in place. v is the whole struct. It returns false if the struct is
// not the tenant's, which removes it from its list, or after x.refuse, which fails the whole request.
func byType(x *Exchange, v reflect.Value) bool {
	switch s := v.Addr().Interface().(type) {
	case *kmsg.DescribeConfigsRequestResource:
		return isNode(s.ResourceType) || x.addToName(&s.ResourceName)
	case *kmsg.DescribeConfigsResponseResource:
		if !isNode(s.ResourceType) {
			return x.cutFromName(&s.ResourceName)
		}
		// A tenant may describe a broker, but sees only the configs that concern its own resources.
		s.Configs = slices.DeleteFunc(s.Configs, isPrivate)
		return true
	case *kmsg.ListConfigResourcesResponseConfigResource:
		return isNode(s.Type) || x.cut(&s.Name)
	case *kmsg.AlterConfigsRequestResource:
		return x.addToAltered(s.ResourceType, &s.ResourceName)
	case *kmsg.IncrementalAlterConfigsRequestResource:
		return x.addToAltered(s.ResourceType, &s.ResourceName)
	case *kmsg.AlterConfigsResponseResource:
		return x.cutFromName(&s.ResourceName)
	case *kmsg.IncrementalAlterConfigsResponseResource:
		return x.cutFromName(&s.ResourceName)
	case *kmsg.DescribeClientQuotasRequestComponent:
		// The tenant's default quota is stored under the bare prefix, so a search for the default becomes a search for that name.
		if s.MatchType == kmsg.QuotasMatchTypeDefault && s.Match == nil {
			s.MatchType = kmsg.QuotasMatchTypeExact
			return x.addToEntity(&s.Match)
		}
		return s.Match == nil || x.addToName(s.Match)
	case *kmsg.DescribeClientQuotasResponseEntry:
		for i := range s.Entity {
			if !x.cutFromEntity(&s.Entity[i].Name) {
				return false
			}
		}
		return true
	case *kmsg.AlterClientQuotasRequestEntryEntity:
		if s.Type == "ip" {
			return x.refuse(errcode.ClusterAuthorizationFailed.Errorf("Only the operator of the cluster can set quotas on addresses."))
		}
		return x.addToEntity(&s.Name)
	case *kmsg.AlterClientQuotasResponseEntryEntity:
		return x.cutFromEntity(&s.Name)
	case *kmsg.DescribeLogDirsResponseDir:
		x.hideLogDir(s)
		return true
	}
	return x.refuse(errcode.UnknownServerError.Errorf("%s has no translation for tenants.", v.Type()))
}

// hideLogDir replaces the path with a stable alias, and drops the volume's sizes, which would show how much others write.
func (x *Exchange) hideLogDir(dir *kmsg.DescribeLogDirsResponseDir) {
	sum := sha256.Sum256([]byte(x.image.ClusterID() + string(x.tenant.Prefix) + dir.Dir))
	dir.Dir = fmt.Sprintf("/log-dir-%x", sum[:6])
	dir.TotalBytes = -1
	dir.UsableBytes = -1
}

// isNode reports whether a config resource is a broker or its loggers. Its name is then a node's id, which has no prefix.
func isNode[T ~int8](kind T) bool {
	return metadata.ResourceType(kind) == metadata.ResourceBroker || metadata.ResourceType(kind) == metadata.ResourceBrokerLogger
}

// publicConfigs are the beginnings of the names of the broker configs that tenants may see: those that govern topics, groups and
// transactions. Other configs name listeners, users and paths.
var publicConfigs = []string{
	"auto.create.", "compression.", "default.replication.", "delete.topic.", "errors.", "group.", "log.cleaner.", "log.cleanup.",
	"log.local.", "log.message.", "log.retention.", "log.roll.", "log.segment.", "message.max.", "min.insync.", "num.partitions",
	"offsets.", "transaction.", "transactional.",
}

func isPrivate(c kmsg.DescribeConfigsResponseResourceConfig) bool {
	return !slices.ContainsFunc(publicConfigs, func(start string) bool { return strings.HasPrefix(c.Name, start) })
}

// addToAltered adds the prefix to the name of a resource whose configs a request changes. It refuses the kinds that a tenant cannot own,
// such as brokers. Own().Prefixed is true for those of Chancery's own resource types that tenants may ask to change.
func (x *Exchange) addToAltered(kind kmsg.ConfigResourceType, name *string) bool {
	k := metadata.ResourceType(kind)
	if k != metadata.ResourceTopic && k != metadata.ResourceGroup && k != metadata.ResourceClientMetrics && !k.Own().Prefixed {
		return x.refuse(errcode.ClusterAuthorizationFailed.Errorf("Only the configs of topics, groups and client metrics can be altered."))
	}
	return x.addToName(name)
}

// addToEntity adds the prefix to the user or client id of a quota. A null name is Kafka's default for all users or client ids. A tenant's
// default must not apply to others, so it is stored under the bare prefix.
func (x *Exchange) addToEntity(name **string) bool {
	if *name == nil {
		*name = new(string(x.tenant.Prefix))
		return true
	}
	return x.addToName(*name)
}

// cutFromEntity reverses addToEntity. It returns false for the cluster's own default, and for another tenant's name.
func (x *Exchange) cutFromEntity(name **string) bool {
	if *name != nil && **name == string(x.tenant.Prefix) {
		*name = nil
		return true
	}
	return *name != nil && x.cutFromName(*name)
}
