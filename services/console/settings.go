package console

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/units"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// setting is a config with the nodes on which it has this value, if that is not all of them.
type setting struct {
	kafkaadmin.Config
	Nodes []string
	// Owner is where an edit applies.
	Owner kafkaadmin.Resource
}

// Meaning explains the setting; it is empty for one that a plugin defines.
func (s setting) Meaning() string {
	resource := configdef.BrokerResource
	if s.Owner.Kind == kafkaadmin.TopicResource {
		resource = configdef.TopicResource
	}
	if d := configdef.Lookup(resource, s.Name); d != nil {
		return d.Doc
	}
	return ""
}

// Editable reports whether the cluster takes a new value for the owner. It takes some keys only for one node, or for one listener.
func (s setting) Editable() bool {
	if s.ReadOnly || s.Owner.Kind != kafkaadmin.ClusterResource || s.Source == kafkaadmin.ClusterResource {
		return !s.ReadOnly
	}
	d := configdef.Lookup(configdef.BrokerResource, s.Name)
	return d != nil && d.Name == s.Name && isClusterWide(d)
}

func isClusterWide(d *configdef.Def) bool {
	return d.Mode == configdef.ClusterWide || d.Mode == configdef.DynamicOnly && d.Own
}

// OtherReaders names the other services that take this setting from files of their own. The value here is the storage nodes'.
func (s setting) OtherReaders() string {
	scope := configdef.ScopeOf(s.Name)
	if s.Owner.Kind == kafkaadmin.TopicResource || s.Source == kafkaadmin.ClusterResource || scope.Kind == configdef.ClusterScope {
		return ""
	}
	return (scope.ReadBy &^ configdef.Storaged).String()
}

// Unit is what the setting's number counts.
func (s setting) Unit() units.Unit { return units.Of(s.Name) }

func valueOf(text *string) string { return *cmp.Or(text, new(string)) }

// settingsTable orders by source: dynamic, file, default.
func (r *request) settingsTable(rows []setting) *table[setting] {
	slices.SortStableFunc(rows, by(func(s setting) string {
		return fmt.Sprint(s.Source == kafkaadmin.DefaultSource, s.Source == "file", s.Name)
	}))
	return paginate(r, matching(r, rows, func(s setting) string { return s.Name + " " + s.Meaning() }), nil)
}

// configsOf adds those of a topic's configs that Kafka lacks, which the cluster describes only when they are set.
// One that inherits from a broker config stays out, because its value is not known here.
func (r *request) configsOf(owner kafkaadmin.Resource) ([]kafkaadmin.Config, error) {
	configs, err := r.admin.Configs(r.Context(), owner)
	if err != nil || owner.Kind != kafkaadmin.TopicResource {
		return configs, err
	}
	described := kafkaadmin.Values(configs)
	if _, whole := described["segment.bytes"]; !whole { // The reader of a shared topic sees only a few configs, set or not.
		return configs, nil
	}
	for _, d := range configdef.All(configdef.TopicResource) {
		if _, isSet := described[d.Name]; d.Own && !isSet && len(d.Synonyms) == 0 {
			configs = append(configs, defaultConfig(&d))
		}
	}
	return configs, nil
}

func topicSettings(r *request, t *kafkaadmin.Topic, p *page) (*page, error) {
	owner := kafkaadmin.Resource{Kind: kafkaadmin.TopicResource, Name: t.Name}
	configs, err := r.configsOf(owner)
	rows := lists.Map(configs, func(c kafkaadmin.Config) setting { return setting{Config: c, Owner: owner} })
	p.Data["Table"] = r.settingsTable(rows)
	p.Data["OnlyCompacted"] = kafkaadmin.Values(configs)["cleanup.policy"] == "compact"
	p.Problem = err
	return p, nil
}

// allSettings returns the settings of the storage nodes and of the cluster. With an error, it has those that have arrived.
func (r *request) allSettings() ([]setting, error) {
	ids, err := r.admin.LiveNodes(r.Context())
	if err != nil {
		return nil, err
	}
	ofNodes, nodesErr := r.admin.ConfigsOf(r.Context(), kafkaadmin.NodeResource, ids)
	ofCluster, clusterErr := r.admin.ClusterConfigs(r.Context())
	return withClusterSettings(mergeSettings(ids, ofNodes), ofCluster), cmp.Or(nodesErr, clusterErr)
}

// withClusterSettings adds what no node describes: a value of the cluster that all nodes override, and the keys that Kafka lacks while
// they have their defaults.
func withClusterSettings(rows []setting, ofCluster []kafkaadmin.ClusterConfig) []setting {
	owner := kafkaadmin.Resource{Kind: kafkaadmin.ClusterResource}
	listed := map[string]bool{}
	dynamic := map[string]bool{}
	for _, s := range rows {
		listed[s.Name] = listed[s.Name] || s.Owner == owner
		dynamic[s.Name] = dynamic[s.Name] || s.Source == kafkaadmin.ClusterResource
	}
	for _, c := range ofCluster {
		if !listed[c.Name] || c.Source == kafkaadmin.ClusterResource && !dynamic[c.Name] {
			rows = append(rows, setting{Config: c.Config, Owner: owner})
			listed[c.Name] = true
		}
	}
	for _, d := range configdef.All(configdef.BrokerResource) {
		if d.Own && isClusterWide(&d) && !listed[d.Name] {
			rows = append(rows, setting{Config: defaultConfig(&d), Owner: owner})
		}
	}
	return rows
}

func defaultConfig(d *configdef.Def) kafkaadmin.Config {
	return kafkaadmin.Config{Name: d.Name, Value: &d.Default, Default: &d.Default, Source: kafkaadmin.DefaultSource}
}

// currentConfig returns the value that an owner has or inherits. It has only a name if that is not known.
func (r *request) currentConfig(owner kafkaadmin.Resource, key string) (kafkaadmin.Config, error) {
	configs, err := r.configsOf(owner)
	current, found := lists.Find(configs, func(c kafkaadmin.Config) bool { return c.Name == key })
	if err == nil && !found && owner.Kind == kafkaadmin.ClusterResource { // The cluster describes only what a command has set.
		rows, _ := r.allSettings() // The form works without a value to begin with.
		row, _ := lists.Find(rows, func(s setting) bool { return s.Name == key && s.Owner == owner && s.Nodes == nil })
		current = row.Config
	}
	current.Name = key
	return current, err
}

func clusterSettings(r *request) (*page, error) {
	rows, err := r.allSettings()
	if deniedOn(err) != "" || rows == nil {
		return nil, err
	}
	if r.FormValue("all") == "" && r.search() == "" {
		rows = slices.DeleteFunc(rows, func(s setting) bool { return s.Source == kafkaadmin.DefaultSource })
	}
	data := fields{"Table": r.settingsTable(rows), "Err": err, "May": r.clusterRights()}
	if result, err := report.Disagreements.Get(r.Context(), r.admin.Client(), report.Query{}); deniedOn(err) == "" {
		data["Disagreements"] = result.Rows
		data["DisagreementsErr"] = err
	}
	return &page{Template: "settings", Title: "Settings", Data: data}, nil
}

// mergeSettings returns one row for all nodes that agree, so that those that differ stand out.
func mergeSettings(ids []string, configs map[string][]kafkaadmin.Config) (rows []setting) {
	index := map[[4]string]int{}
	for _, id := range ids {
		for _, c := range configs[id] {
			owner := kafkaadmin.Resource{Kind: kafkaadmin.ClusterResource}
			if c.Source == kafkaadmin.NodeResource {
				owner = kafkaadmin.Resource{Kind: kafkaadmin.NodeResource, Name: id}
			}
			key := [4]string{c.Name, valueOf(c.Value), c.Source, owner.Name}
			if _, ok := index[key]; !ok {
				index[key] = len(rows)
				rows = append(rows, setting{Config: c, Owner: owner})
			}
			row := &rows[index[key]]
			row.Nodes = append(row.Nodes, id)
			if len(row.Nodes) == len(ids) {
				row.Nodes = nil
			}
		}
	}
	return rows
}

// editSetting is the form that sets or unsets one config of a topic, a node or the cluster.
func editSetting(r *request) (*page, error) {
	owner := kafkaadmin.Resource{Kind: r.FormValue("kind"), Name: r.FormValue("name")}
	key := r.FormValue("key")
	subject := owner.Kind + " " + r.shown(owner.Name)
	back := "/settings"
	switch owner.Kind {
	case kafkaadmin.TopicResource:
		back = topicPath(owner.Name) + "/settings"
	case kafkaadmin.ClusterResource:
		subject = "all nodes"
		owner.Name = ""
	case kafkaadmin.NodeResource:
	default:
		return nil, badInput("The kind must be topic, node or cluster, not %.40q.", owner.Kind)
	}
	current, err := r.currentConfig(owner, key)
	if err != nil {
		return nil, err
	}
	if owner.Kind == kafkaadmin.TopicResource {
		if err := r.pinTopic(owner.Name); err != nil {
			return nil, err
		}
	}
	if current.ReadOnly {
		return nil, badInput("The setting %s cannot change while the process runs. Set it in the properties file.", clip(key, 200))
	}
	shown := url.Values{"value": {units.Readable(key, valueOf(current.Value))}}
	form := &page{Template: "edit-setting", Title: clip(key, 200), Data: fields{
		"Subject": subject, "Back": back, "IsSet": current.Source == owner.Kind, "Setting": setting{Config: current, Owner: owner},
	}}
	return r.edit(form, shown, back, func() (*page, error) {
		change := kafkaadmin.ConfigChange{Name: key, Value: strings.TrimSpace(r.PostFormValue("value"))}
		verb := "Set"
		if r.PostForm.Has("unset") {
			change = kafkaadmin.ConfigChange{Name: key, Op: kmsg.IncrementalAlterConfigOpDelete}
			verb = "Unset"
			if current.Source != owner.Kind && owner.Kind != kafkaadmin.ClusterResource { // Not every cluster-wide setting is described.
				return r.unchanged(back)
			}
		}
		if err := checkHasUnit(key, change.Value); err != nil {
			return nil, err
		}
		alteration := kafkaadmin.Alteration{Resource: owner, ConfigChange: change}
		if ask := r.askToConfirm(alteration, verb, back); ask != nil {
			return ask, nil
		}
		warnings := r.remarks(alteration)
		// The value may be a password, so it stays out of the log.
		return r.done(r.admin.AlterConfigs(r.Context(), owner, false, change), back, "%s %s for %s.%s", verb, key, subject, warnings)
	})
}

// remarks returns the sentences to append to a notice: how values were read, and which of them the cluster will not act on.
func (r *request) remarks(alterations ...kafkaadmin.Alteration) string {
	var text strings.Builder
	for _, c := range alterations {
		if reading := c.Reading(); reading != "" {
			text.WriteString(" " + reading + ".")
		}
	}
	for _, ignored := range r.admin.WithoutEffect(r.Context(), alterations) {
		text.WriteString(" " + ignored.Show(r.tenants))
	}
	return text.String()
}

// askToConfirm returns the form that confirms a setting which destroys records, or which tiers a topic for good. The user has to type
// "delete" or "tier". It returns nil for any other setting, and once the word is typed.
func (r *request) askToConfirm(change kafkaadmin.Alteration, verb, back string) *page {
	const consequence = "With this change the cluster permanently deletes records that it has kept so far."
	c := confirmation{verb, change.Name, consequence, "delete", back}
	isConfirmed := func() bool { return strings.TrimSpace(r.PostFormValue("confirm")) == c.word }
	if isConfirmed() {
		return nil
	}
	cost := r.admin.ConfigCost(r.Context(), change.Resource.Kind, []string{change.Resource.Name}, change.ConfigChange)
	if !cost.NeedsConsent() {
		lasting := r.admin.LastingTierings(r.Context(), []kafkaadmin.Alteration{change})
		if len(lasting) == 0 {
			return nil
		}
		c.consequence = lasting[0].Show(r.tenants)
		c.word = "tier"
	}
	if isConfirmed() {
		return nil
	}
	form := c.form(r)
	if r.PostForm.Has("confirm") {
		form.Problem = r.checkTyped(c.word)
	}
	r.hidden.Set(wasField, "-") // The change is meant, whatever the first form has shown.
	form.Data["Cost"] = cost
	form.Data["Change"] = change
	form.Data["Unset"] = change.Op == kmsg.IncrementalAlterConfigOpDelete
	return form
}
