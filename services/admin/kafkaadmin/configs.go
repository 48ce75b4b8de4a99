package kafkaadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/units"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// The kinds of resources that have configs.
const (
	TopicResource = "topic"
	NodeResource  = "node"
	// ClusterResource holds the defaults of all nodes, and has no name.
	ClusterResource       = "cluster"
	GroupResource         = "group"
	ClientMetricsResource = "client-metrics"
	// LoggerResource holds the log levels of a node.
	LoggerResource = "logger"
)

// ResourceKinds lists the kinds of resources that have configs.
func ResourceKinds() []string {
	return []string{TopicResource, NodeResource, ClusterResource, GroupResource, ClientMetricsResource, LoggerResource}
}

// Resource is something that has configs.
type Resource struct{ Kind, Name string }

func resourceType(kind string) kmsg.ConfigResourceType {
	return map[string]kmsg.ConfigResourceType{
		TopicResource: kmsg.ConfigResourceTypeTopic, NodeResource: kmsg.ConfigResourceTypeBroker, ClusterResource: kmsg.ConfigResourceTypeBroker,
		GroupResource: kmsg.ConfigResourceTypeGroupConfig, ClientMetricsResource: kmsg.ConfigResourceTypeClientMetrics,
		LoggerResource: kmsg.ConfigResourceTypeBrokerLogger,
	}[kind]
}

func (r Resource) refusal(code int16, message *string) error {
	switch r.Kind {
	case TopicResource:
		return topicError(r.Name, kerr.ErrorForCode(code), deref(message))
	case ClusterResource:
		return codeError(code, message)
	}
	return about(r.Kind, r.Name, codeError(code, message))
}

// DefaultSource is the Source of a config that nobody has set.
const DefaultSource = "default"

// Config is one setting of a resource.
type Config struct {
	Name string `json:"name"`
	// Value is nil if the config is unset or sensitive.
	Value *string `json:"value"`
	// Source is the kind of resource on which the value is set, "file" for a node's properties, or DefaultSource.
	Source    string  `json:"source"`
	Default   *string `json:"default"`
	ReadOnly  bool    `json:"read_only"`
	Sensitive bool    `json:"sensitive"`
}

func sourceName(source kmsg.ConfigSource) string {
	// The index is the number that Kafka's protocol has for the source.
	names := []string{"unknown", TopicResource, NodeResource, ClusterResource, "file", DefaultSource, LoggerResource, ClientMetricsResource, GroupResource}
	if source < 0 || int(source) >= len(names) {
		source = 0
	}
	return names[source]
}

// Configs returns all configs of a resource.
func (a *Admin) Configs(ctx context.Context, r Resource) ([]Config, error) {
	if err := a.checkResource(ctx, r); err != nil {
		return nil, err
	}
	all, err := a.ConfigsOf(ctx, r.Kind, []string{r.Name})
	return all[r.Name], err
}

// checkResource refuses an unknown node, for which the client would wait.
func (a *Admin) checkResource(ctx context.Context, r Resource) error {
	if r.Kind != NodeResource && r.Kind != LoggerResource {
		return nil
	}
	nodes, err := a.LiveNodes(ctx)
	if err == nil && !slices.Contains(nodes, r.Name) {
		return fmt.Errorf("there is no live node %q: expected one of %s", r.Name, strings.Join(nodes, ", "))
	}
	return err
}

// ConfigsOf returns the given keys, or all, of many resources by name.
func (a *Admin) ConfigsOf(ctx context.Context, kind string, names []string, keys ...string) (map[string][]Config, error) {
	return a.describeConfigs(ctx, kind, names, keys, false)
}

// ChangedConfigsOf returns only the configs that somebody has set, without their Default. It is much cheaper than ConfigsOf.
func (a *Admin) ChangedConfigsOf(ctx context.Context, kind string, names []string) (map[string][]Config, error) {
	return a.describeConfigs(ctx, kind, names, nil, true)
}

func (a *Admin) describeConfigs(ctx context.Context, kind string, names, keys []string, onlyChanged bool) (map[string][]Config, error) {
	all := map[string][]Config{}
	var errs []error
	err := a.askForConfigs(ctx, kind, names, keys, !onlyChanged, func(r *kmsg.DescribeConfigsResponseResource) {
		errs = append(errs, Resource{kind, r.ResourceName}.refusal(r.ErrorCode, r.ErrorMessage))
		configs := []Config{}
		for _, c := range r.Configs {
			if !onlyChanged || c.Source != kmsg.ConfigSourceDefaultConfig {
				configs = append(configs, Config{c.Name, c.Value, sourceName(c.Source), defaultOf(c), c.ReadOnly, c.IsSensitive})
			}
		}
		slices.SortFunc(configs, func(a, b Config) int { return cmp.Compare(a.Name, b.Name) })
		all[r.ResourceName] = configs
	})
	return all, errors.Join(append(errs, err)...)
}

// askForConfigs sends DescribeConfigs in chunks, and calls the function each for every resource in the responses, under the name that the
// caller has given.
func (a *Admin) askForConfigs(ctx context.Context, kind string, names, keys []string, synonyms bool,
	each func(*kmsg.DescribeConfigsResponseResource),
) (err error) {
	sent, bySent, err := escapeAll(a.escape(ctx), tenantname.Other, names)
	for chunk := range slices.Chunk(sent, maxChangesPerRequest/2) { // A tenant may not ask for more at once.
		req := &kmsg.DescribeConfigsRequest{IncludeSynonyms: synonyms}
		for _, name := range chunk {
			r := kmsg.DescribeConfigsRequestResource{ResourceType: resourceType(kind), ResourceName: name, ConfigNames: keys}
			req.Resources = append(req.Resources, r)
		}
		err = errors.Join(err, sharded(ctx, a, req, func(_ int32, resp *kmsg.DescribeConfigsResponse) {
			for i, r := range resp.Resources {
				resp.Resources[i].ResourceName = cmp.Or(bySent[r.ResourceName], r.ResourceName)
				each(&resp.Resources[i])
			}
		}))
	}
	return err
}

// defaultOf returns the value that a config would have if nobody had set it, or nil if the response does not tell.
func defaultOf(c kmsg.DescribeConfigsResponseResourceConfig) *string {
	if c.Source == kmsg.ConfigSourceDefaultConfig {
		return c.Value
	}
	for _, s := range c.ConfigSynonyms {
		// A synonym in another unit is skipped: log.retention.hours=168 must not be shown as the default of retention.ms.
		if s.Source == kmsg.ConfigSourceDefaultConfig && strings.HasSuffix(s.Name, ".ms") == strings.HasSuffix(c.Name, ".ms") {
			return s.Value
		}
	}
	return nil
}

// Changed returns the configs that somebody has set.
func Changed(configs []Config) []Config {
	return lists.Filter(configs, func(c Config) bool { return c.Source != DefaultSource })
}

// Values returns the values of configs by name, without those that are unset or sensitive.
func Values(configs []Config) map[string]string {
	shown := lists.Filter(configs, func(c Config) bool { return c.Value != nil })
	return lists.Index(shown, func(c Config) (string, string) { return c.Name, *c.Value })
}

// ConfigChange sets a config, deletes it, or adds to or removes from a list. The zero Op sets.
type ConfigChange struct {
	Name, Value string
	Op          kmsg.IncrementalAlterConfigOp
}

// Reading says how the value is read, if that may not be what was meant. A short retention without a unit is often meant as days or seconds.
func (c ConfigChange) Reading() string {
	ms, err := strconv.ParseInt(strings.TrimSpace(c.Value), 10, 64)
	isRetention := c.Name == "retention.ms" || c.Name == "log.retention.ms"
	if err == nil && isRetention && ms > 0 && ms < time.Hour.Milliseconds() {
		return fmt.Sprintf("%s=%d is read as %v", c.Name, ms, time.Duration(ms)*time.Millisecond)
	}
	return units.Reading(c.Name, c.Value)
}

// PlainValue turns a config's value, as people write it, into the one that Kafka takes. It leaves what it does not know to the cluster.
func PlainValue(key, text string) (string, error) {
	d := cmp.Or(configdef.Lookup(configdef.TopicResource, key), configdef.Lookup(configdef.BrokerResource, key))
	switch {
	case d == nil || units.Of(key) != units.None: // units.Plain handles sizes, times and unknown keys.
	case d.Type == configdef.Boolean:
		if on, ok := units.Bool(text); ok {
			return strconv.FormatBool(on), nil
		}
	case d.Type == configdef.Int || d.Type == configdef.Long:
		return units.Ungroup(text), nil
	}
	return units.Plain(key, text)
}

// AlterConfigs applies all changes or none.
func (a *Admin) AlterConfigs(ctx context.Context, r Resource, validateOnly bool, changes ...ConfigChange) error {
	_, err := a.AlterEach(ctx, r.Kind, []string{r.Name}, validateOnly, changes...)
	return err
}

// AlterEach makes the same changes to some resources of a kind, and returns those that are known to have them.
func (a *Admin) AlterEach(ctx context.Context, kind string, names []string, validateOnly bool, changes ...ConfigChange) ([]string, error) {
	for _, name := range names {
		if err := a.checkResource(ctx, Resource{kind, name}); err != nil {
			return nil, err
		}
	}
	var changed []string
	var errs []error
	for chunk := range chunks(names, func(string) int { return len(changes) }) {
		byName := lists.Index(chunk, func(name string) (string, []ConfigChange) { return name, changes })
		refused, err := a.AlterConfigsOf(ctx, kind, validateOnly, byName)
		errs = append(errs, refused.Err(), err)
		if err == nil {
			changed = append(changed, lists.Filter(chunk, func(name string) bool { return refused[name] == nil })...)
		}
	}
	return changed, errors.Join(errs...)
}

func (a *Admin) alterConfigs(ctx context.Context, kind string, validateOnly bool, changes map[string][]ConfigChange) error {
	refused, err := a.AlterConfigsOf(ctx, kind, validateOnly, changes)
	return errors.Join(refused.Err(), err)
}

// Refusals are the errors of a request for many resources, by name. The other resources were changed.
type Refusals map[string]error

func (r Refusals) add(name string, err error) {
	if err != nil {
		r[name] = err
	}
}

// Err joins the refusals in the order of their names.
func (r Refusals) Err() error {
	return errors.Join(lists.Map(sortedKeys(r), func(name string) error { return r[name] })...)
}

// AlterConfigsOf changes many resources by name. Sizes and times may have units. After an error, any of the changes may have been made.
func (a *Admin) AlterConfigsOf(ctx context.Context, kind string, validateOnly bool, changes map[string][]ConfigChange) (Refusals, error) {
	refused := Refusals{}
	var errs []error
	for names := range chunks(sortedKeys(changes), func(name string) int { return len(changes[name]) }) {
		sent, bySent, err := escapeAll(a.escape(ctx), tenantname.Other, names)
		if err != nil {
			return refused, errors.Join(append(errs, err)...)
		}
		req := kmsg.NewPtrIncrementalAlterConfigsRequest()
		req.ValidateOnly = validateOnly
		for i, name := range names {
			r := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: resourceType(kind), ResourceName: sent[i]}
			for _, c := range changes[name] {
				value, err := PlainValue(c.Name, c.Value)
				refused.add(name, err)
				r.Configs = append(r.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: c.Name, Op: c.Op, Value: &value})
			}
			if refused[name] == nil {
				req.Resources = append(req.Resources, r)
			}
		}
		if len(req.Resources) == 0 {
			continue
		}
		errs = append(errs, sharded(ctx, a, req, func(_ int32, resp *kmsg.IncrementalAlterConfigsResponse) {
			for _, r := range resp.Resources {
				name := cmp.Or(bySent[r.ResourceName], r.ResourceName)
				refused.add(name, Resource{kind, name}.refusal(r.ErrorCode, r.ErrorMessage))
			}
		}))
	}
	return refused, errors.Join(errs...)
}

// chunks cuts names into requests of at most maxChangesPerRequest changes, or of one name.
func chunks(names []string, changes func(name string) int) iter.Seq[[]string] {
	return func(yield func([]string) bool) {
		for len(names) > 0 {
			n := 1
			total := changes(names[0])
			for ; n < len(names) && total+changes(names[n]) <= maxChangesPerRequest; n++ {
				total += changes(names[n])
			}
			if !yield(names[:n]) {
				return
			}
			names = names[n:]
		}
	}
}

// maxChangesPerRequest keeps a request below the 10,000 metadata records that a controller writes at once.
const maxChangesPerRequest = 1000

// ConfigResources returns the names of the resources of a kind.
func (a *Admin) ConfigResources(ctx context.Context, kind string) ([]string, error) {
	listed, err := a.kadm.ListConfigResources(ctx, resourceType(kind))
	names := lists.Pick(listed.Resources, func(r kadm.ConfigResource) (string, bool) { return r.Name, r.Type == resourceType(kind) })
	if err == nil {
		err = listed.Err
	}
	return lists.Distinct(names), withMessage(err, "")
}
