package naming

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// resourceSpellings has an entry for groups and for client metrics, whose configs can be stored under any name. Other kinds of
// resources need no resolving, because a name that does not exist is refused for them anyway.
type resourceSpellings map[kmsg.ConfigResourceType]spellings

func newResourceSpellings() resourceSpellings {
	return resourceSpellings{kmsg.ConfigResourceTypeGroupConfig: {}, kmsg.ConfigResourceTypeClientMetrics: {}}
}

func (x *Exchange) configResource(written resourceSpellings, kind kmsg.ConfigResourceType, name *string) {
	if written[kind] == nil {
		return
	}
	hasConfigs := func(name string) bool {
		return len(x.image.Config(metadata.ResourceType(kind), x.prefix.Add(name))) > 0
	}
	meant, err := x.resolver.Keeping(hasConfigs).Resolve(tenantname.Other, *name)
	x.refuse(err)
	x.refuse(written[kind].replace(name, meant))
}

// config resolves the value of a config, if that is a name.
func (x *Exchange) config(kind kmsg.ConfigResourceType, group, key string, value *string) {
	if kind != kmsg.ConfigResourceTypeGroupConfig || key != configdef.DeadLetterTopicConfig || value == nil {
		return
	}
	if *value == x.image.Config(metadata.ResourceGroup, x.prefix.Add(group))[key] {
		return
	}
	meant, err := tenantname.Func(x.resolver.Resolve).DeadLetterTopic(group, *value)
	x.refuse(err)
	*value = meant
}

func (x *Exchange) alterConfigs(q *kmsg.AlterConfigsRequest) {
	written := newResourceSpellings()
	for i := range q.Resources {
		r := &q.Resources[i]
		x.configResource(written, r.ResourceType, &r.ResourceName)
		for _, c := range r.Configs {
			x.config(r.ResourceType, r.ResourceName, c.Name, c.Value)
		}
	}
	x.restore = func(resp kmsg.Response) {
		results := resp.(*kmsg.AlterConfigsResponse).Resources
		for i, r := range results {
			written[r.ResourceType].restore(&results[i].ResourceName)
		}
	}
}

func (x *Exchange) incrementalAlterConfigs(q *kmsg.IncrementalAlterConfigsRequest) {
	written := newResourceSpellings()
	for i := range q.Resources {
		r := &q.Resources[i]
		x.configResource(written, r.ResourceType, &r.ResourceName)
		for _, c := range r.Configs {
			x.config(r.ResourceType, r.ResourceName, c.Name, c.Value)
		}
	}
	x.restore = func(resp kmsg.Response) {
		results := resp.(*kmsg.IncrementalAlterConfigsResponse).Resources
		for i, r := range results {
			written[r.ResourceType].restore(&results[i].ResourceName)
		}
	}
}

func (x *Exchange) describeConfigs(q *kmsg.DescribeConfigsRequest) {
	written := newResourceSpellings()
	for i, r := range q.Resources {
		x.configResource(written, r.ResourceType, &q.Resources[i].ResourceName)
	}
	x.restore = func(resp kmsg.Response) {
		results := resp.(*kmsg.DescribeConfigsResponse).Resources
		for i, r := range results {
			written[r.ResourceType].restore(&results[i].ResourceName)
		}
	}
}
