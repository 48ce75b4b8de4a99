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

// byType translates the fields that go together with others of their struct: config resources, quota entities and log directories.
func byType(x *Exchange, v reflect.Value) bool {
	switch s := v.Addr().Interface().(type) {
	case *kmsg.DescribeConfigsRequestResource:
		return isNode(s.ResourceType) || x.addToName(&s.ResourceName)
	case *kmsg.DescribeConfigsResponseResource:
		if !isNode(s.ResourceType) {
			return x.cutFromName(&s.ResourceName)
		}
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

func isNode[T ~int8](kind T) bool {
	return metadata.ResourceType(kind) == metadata.ResourceBroker || metadata.ResourceType(kind) == metadata.ResourceBrokerLogger
}

// publicConfigs begin the broker configs that govern topics, groups and transactions. Others name listeners, users and paths.
var publicConfigs = []string{
	"auto.create.", "compression.", "default.replication.", "delete.topic.", "errors.", "group.", "log.cleaner.", "log.cleanup.",
	"log.local.", "log.message.", "log.retention.", "log.roll.", "log.segment.", "message.max.", "min.insync.", "num.partitions",
	"offsets.", "transaction.", "transactional.",
}

func isPrivate(c kmsg.DescribeConfigsResponseResourceConfig) bool {
	return !slices.ContainsFunc(publicConfigs, func(start string) bool { return strings.HasPrefix(c.Name, start) })
}

func (x *Exchange) addToAltered(kind kmsg.ConfigResourceType, name *string) bool {
	k := metadata.ResourceType(kind)
	if k != metadata.ResourceTopic && k != metadata.ResourceGroup && k != metadata.ResourceClientMetrics && !k.Own().Prefixed {
		return x.refuse(errcode.ClusterAuthorizationFailed.Errorf("Only the configs of topics, groups and client metrics can be altered."))
	}
	return x.addToName(name)
}

// addToEntity stores the tenant's default entity, whose name is null, under the bare prefix.
func (x *Exchange) addToEntity(name **string) bool {
	if *name == nil {
		*name = new(string(x.tenant.Prefix))
		return true
	}
	return x.addToName(*name)
}

func (x *Exchange) cutFromEntity(name **string) bool {
	if *name != nil && **name == string(x.tenant.Prefix) {
		*name = nil
		return true
	}
	return *name != nil && x.cutFromName(*name)
}
