package rules

import (
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/controllerd/internal/batchlimit"
	"chancery.example/chancery.git/controllerd/internal/tenantlimit"
	"chancery.example/chancery.git/controllerd/internal/tenants"
	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

const minInsyncReplicas = "min.insync.replicas"

// resourceName names a resource that has configs.
type resourceName struct {
	kind kmsg.ConfigResourceType
	name string
}

// node returns the configuration that all nodes have in common: the cluster-wide settings, with the dynamic default configs of all brokers
// on top.
func (m *Manager) node() *configdef.Node {
	return metadata.Configs(m.image, m.settings.Node)
}

// incrementalAlterConfigs changes single configs of resources. Each resource has its own result; those that can be changed
// are changed together.
func (m *Manager) incrementalAlterConfigs(from request, req *kmsg.IncrementalAlterConfigsRequest) Decision {
	return m.alterResources(from, req, false)
}

// alterConfigs replaces all configs of resources.
func (m *Manager) alterConfigs(from request, req *kmsg.AlterConfigsRequest) Decision {
	sets := &kmsg.IncrementalAlterConfigsRequest{ValidateOnly: req.ValidateOnly}
	for _, r := range req.Resources {
		set := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: r.ResourceType, ResourceName: r.ResourceName}
		for _, c := range r.Configs {
			set.Configs = append(set.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: c.Name, Value: c.Value})
		}
		sets.Resources = append(sets.Resources, set)
	}
	d := m.alterResources(from, sets, true)
	resp := &kmsg.AlterConfigsResponse{Version: req.Version}
	for _, r := range d.Reply.(*kmsg.IncrementalAlterConfigsResponse).Resources {
		resp.Resources = append(resp.Resources, kmsg.AlterConfigsResponseResource(r))
	}
	d.Reply = resp
	return d
}

// configRequest is what the resources of one request share.
type configRequest struct {
	from request
	// replace means that the request only sets configs, and those that it does not name are deleted.
	replace bool
	// named is how often the request names each resource.
	named   map[resourceName]int
	granted *tenantlimit.Grants
	// altered has the new stored configs of the topics whose change was accepted.
	altered map[string]map[string]string
	// ofDefaults are the records that store the defaults of the altered topics. They do not count towards the request's size, so they never
	// make it fail.
	ofDefaults []metarecord.Record
}

// alterResources decides an IncrementalAlterConfigs request. With replace, the request stands for an AlterConfigs request.
func (m *Manager) alterResources(from request, req *kmsg.IncrementalAlterConfigsRequest, replace bool) Decision {
	q := &configRequest{
		from: from, replace: replace, named: map[resourceName]int{}, granted: m.newGrants(), altered: map[string]map[string]string{},
	}
	for _, r := range req.Resources {
		q.named[resourceName{r.ResourceType, r.ResourceName}]++
	}
	resp := &kmsg.IncrementalAlterConfigsResponse{Version: req.Version}
	resp.Resources = make([]kmsg.IncrementalAlterConfigsResponseResource, len(req.Resources))
	d := Decision{Reply: resp, Atomic: true}
	// Brokers come last, because their defaults are judged by the configs that the topics have after the request.
	for _, ofBrokers := range []bool{false, true} {
		for i, r := range req.Resources {
			if (r.ResourceType == kmsg.ConfigResourceTypeBroker) != ofBrokers {
				continue
			}
			records, err := m.alterResource(q, resourceName{r.ResourceType, r.ResourceName}, alterationsOf(r))
			d.Records = append(d.Records, records...)
			out := &resp.Resources[i]
			*out = kmsg.IncrementalAlterConfigsResponseResource{ResourceType: r.ResourceType, ResourceName: r.ResourceName}
			out.ErrorCode, out.ErrorMessage = errcode.Fields(err)
		}
	}
	if err := batchlimit.Check(d.Records); err != nil {
		for i := range resp.Resources {
			resp.Resources[i].ErrorCode, resp.Resources[i].ErrorMessage = errcode.Fields(err)
		}
		return Decision{Reply: resp}
	}
	if req.ValidateOnly {
		return Decision{Reply: resp}
	}
	d.Records = slices.Concat(d.Records, q.ofDefaults, m.clearELR(d.Records), m.followLimits(d.Records))
	return d
}

func alterationsOf(r kmsg.IncrementalAlterConfigsRequestResource) []configdef.Alteration {
	alterations := make([]configdef.Alteration, len(r.Configs))
	for i, c := range r.Configs {
		alterations[i] = configdef.Alteration{Name: c.Name, Op: configdef.Op(c.Op), Value: c.Value}
	}
	return alterations
}

// alterResource returns the records for one resource.
func (m *Manager) alterResource(q *configRequest, r resourceName, alterations []configdef.Alteration) ([]metarecord.Record, error) {
	if q.named[r] > 1 {
		return nil, errcode.InvalidRequest.Errorf("Each resource must appear at most once.")
	}
	if err := configdef.CheckAlterations(alterations); err != nil {
		return nil, err
	}
	kind, err := m.checkResource(r)
	if err != nil {
		return nil, err
	}
	was := m.configsOf(r.resource())
	current := was.Resource
	var changes []configdef.Change
	if q.replace {
		given := make(map[string]string, len(alterations))
		for _, a := range alterations {
			given[a.Name] = *a.Value
		}
		changes, err = configdef.Replace(kind, current, given)
	} else {
		_, changes, err = configdef.Alter(kind, current, alterations)
	}
	if err != nil {
		return nil, err
	}
	records := make([]metarecord.Record, len(changes))
	after := make(map[string]string, len(current)+len(changes))
	maps.Copy(after, current)
	for i, c := range changes {
		if err := m.checkMinISRChange(r, c); err != nil {
			return nil, err
		}
		c, err = guardInternalConfig(r, current, c)
		if err != nil {
			return nil, err
		}
		records[i] = &metarecord.ConfigRecord{ResourceType: int8(r.kind), ResourceName: r.name, Name: c.Name, Value: c.Value}
		if c.Value == nil {
			delete(after, c.Name)
		} else {
			after[c.Name] = *c.Value
		}
	}
	is := m.withOwnConfigs(q.from, r.resource(), was, after)
	if err := m.checkConfigs(r, kind, is.Layers, was.Stored()); err != nil {
		return nil, err
	}
	if err := m.checkEffects(q, r, was, is); err != nil {
		return nil, err
	}
	if err := q.granted.GrantConfigs(r.resource(), current, after); err != nil {
		return nil, err
	}
	if kind == configdef.TopicResource {
		q.altered[r.name] = is.Stored()
		records = append(records, clustersettings.NoteRemoteCompaction(m.image, is.Stored())...)
		q.ofDefaults = append(q.ofDefaults, defaultRecords(r.name, m.image.TopicByName(r.name).ID, was, is)...)
	}
	return records, nil
}

// checkEffects applies the policies and the protection from deletion to what a client's change does to the topics.
func (m *Manager) checkEffects(q *configRequest, r resourceName, was, is markedConfigs) error {
	switch r.resource().Type {
	case metadata.ResourceTopic:
		if err := m.checkConfigChange(q.from, m.image.TopicByName(r.name), was.Stored(), is.Stored(), is.marks); err != nil {
			return err
		}
		return m.checkRequestKeepsRecords(r.name, was.Stored(), is.Stored(), q.replace)
	case metadata.ResourceBroker:
		before := m.nodeWith(r.name, was.Resource)
		after := m.nodeWith(r.name, is.Resource)
		if err := tenants.CheckTieringDefault(m.node(), was.Resource, is.Resource); err != nil {
			return err
		}
		if err := m.checkInternalPool(r.name, is.Resource); err != nil {
			return err
		}
		if err := m.checkNewDefaults(before, after); err != nil {
			return err
		}
		if err := m.checkDefaultsKeepCompaction(before, after, q.altered); err != nil {
			return err
		}
		return m.checkDefaultsKeepRecords(before, after, q.altered)
	default:
		return nil
	}
}

// nodeWith returns the configuration that a broker would have with the given dynamic configs. With an empty name, they are the defaults of
// all brokers.
func (m *Manager) nodeWith(broker string, configs map[string]string) *configdef.Node {
	if broker == "" {
		return m.node().WithDynamic(configs, nil)
	}
	return m.node().WithDynamic(m.image.Config(metadata.ResourceBroker, ""), configs)
}

// checkResource returns the kind of a resource. It fails for an invalid type or name, and for a node that is not registered. checkConfigs
// checks later whether a topic exists.
func (m *Manager) checkResource(r resourceName) (configdef.Resource, error) {
	switch metadata.ResourceType(r.kind) {
	case metadata.ResourceTopic:
		if r.name == "" {
			return 0, errcode.InvalidRequest.Errorf("Default topic resources are not allowed.")
		}
		return configdef.TopicResource, kafka.CheckTopicName(r.name)
	case metadata.ResourceBroker:
		if r.name == "" {
			return configdef.BrokerResource, nil
		}
		id, err := strconv.ParseInt(r.name, 10, 32)
		if err != nil {
			return 0, errcode.InvalidRequest.Errorf("Node id must be an integer, but it is: %s", r.name)
		}
		isController := slices.ContainsFunc(m.image.Controllers(), func(c *metadata.Controller) bool { return c.ID == int32(id) })
		if m.image.Broker(int32(id)) == nil && !isController {
			return 0, errcode.InvalidRequest.Errorf("Unexpected broker id: no node with id %d is registered", id)
		}
		return configdef.BrokerResource, nil
	case metadata.ResourceGroup:
		if r.name == "" {
			return 0, errcode.InvalidRequest.Errorf("Default group resources are not allowed.")
		}
		return configdef.GroupResource, nil
	case metadata.ResourceClientMetrics:
		return configdef.ClientMetricsResource, nil
	default:
		return 0, errcode.InvalidRequest.Errorf("Unknown resource type %d", r.kind)
	}
}

// checkConfigs reports whether the configs of a resource fit together, and whether the resource exists.
func (m *Manager) checkConfigs(r resourceName, kind configdef.Resource, is configdef.Layers, before map[string]string) error {
	node := m.node()
	after := is.Stored()
	switch kind {
	case configdef.TopicResource:
		if err := m.checkChosenConfigs(r.name, is, before); err != nil {
			return err
		}
		if m.image.TopicByName(r.name) == nil {
			return errcode.UnknownTopicOrPartition.Errorf("The topic '%s' does not exist.", r.name)
		}
		return nil
	case configdef.BrokerResource:
		if r.name != "" { // A limit on the size of a change is measured from the broker's current value.
			node = m.nodeWith(r.name, before)
		}
		return node.CheckBroker(after, r.name != "")
	case configdef.GroupResource:
		if err := node.CheckGroup(after); err != nil {
			return err
		}
		return m.checkDeadLetterTopic(r.name, after, before)
	case configdef.ClientMetricsResource:
		return configdef.CheckClientMetrics(r.name, after)
	default:
		return nil
	}
}

// checkMinISRChange refuses to set min.insync.replicas for a single broker, or to remove the cluster's value, while the ELR is enabled. The
// controller computes the ELR from that value, so all nodes must use the same.
func (m *Manager) checkMinISRChange(r resourceName, c configdef.Change) error {
	switch {
	case metadata.ResourceType(r.kind) != metadata.ResourceBroker || c.Name != minInsyncReplicas || !m.elrEnabled():
		return nil
	case r.name != "":
		return errcode.InvalidConfig.Errorf("Broker-level %s cannot be altered while ELR is enabled.", minInsyncReplicas)
	case c.Value == nil:
		return errcode.InvalidConfig.Errorf("Cluster-level %s cannot be removed while ELR is enabled.", minInsyncReplicas)
	}
	return nil
}

// clearELR returns the records that empty the ELR wherever the given records change min.insync.replicas: for one topic, or for all. An
// eligible replica is known to have every committed record only under the value with which it left the ISR.
func (m *Manager) clearELR(records []metarecord.Record) []metarecord.Record {
	if !m.elrEnabled() {
		return nil
	}
	var cleared []metarecord.Record
	seen := map[string]bool{}
	for _, r := range records {
		c, ok := r.(*metarecord.ConfigRecord)
		if !ok || c.Name != minInsyncReplicas {
			continue
		}
		clearing := &metarecord.ClearElrRecord{}
		if c.ResourceType == int8(metadata.ResourceTopic) {
			clearing.TopicName = c.ResourceName
		}
		if !seen[clearing.TopicName] {
			seen[clearing.TopicName] = true
			cleared = append(cleared, clearing)
		}
	}
	return cleared
}

func (r resourceName) resource() metadata.ConfigResource {
	return metadata.ConfigResource{Type: metadata.ResourceType(r.kind), Name: r.name}
}
