package tenant

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// ResourceType is the type of the config resource that defines a tenant.
const ResourceType = 127

// Request returns the request for an action on a tenant. An empty value removes its key. The active controller validates it.
func Request(name string, action Action, changes map[string][]string) (*kmsg.IncrementalAlterConfigsRequest, error) {
	if _, ok := changes[ActionKey]; ok {
		return nil, CheckKeys(map[string]string{ActionKey: ""})
	}
	configs := []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: ActionKey, Value: new(string(action))}}
	for key, values := range changes {
		if len(values) != 1 {
			return nil, fmt.Errorf("%q is given %d times, expected once", key, len(values))
		}
		configs = append(configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Value: &values[0]})
	}
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: ResourceType, ResourceName: name, Configs: configs}
	return &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}}, nil
}

// ParseRequest reverses Request. The controller and the audit log both use it, so that no change can pass for a dry run.
func ParseRequest(r kmsg.IncrementalAlterConfigsRequestResource) (action Action, dryRun bool, changes map[string]string) {
	changes = map[string]string{}
	for _, c := range r.Configs {
		changes[c.Name] = *cmp.Or(c.Value, new(""))
	}
	action, dryRun = ParseAction(changes[ActionKey])
	delete(changes, ActionKey)
	return action, dryRun, changes
}

// IsRequest reports whether a resource of an IncrementalAlterConfigs is one of Request.
func IsRequest(r kmsg.IncrementalAlterConfigsRequestResource) bool {
	return r.ResourceType == ResourceType
}

// RemoveFromRequest takes a key out of a request's changes. It leaves the slice of configs as it was, for others that hold it.
func RemoveFromRequest(r *kmsg.IncrementalAlterConfigsRequestResource, key string) {
	r.Configs = slices.DeleteFunc(slices.Clone(r.Configs), func(c kmsg.IncrementalAlterConfigsRequestResourceConfig) bool { return c.Name == key })
}
