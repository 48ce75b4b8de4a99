package kafkaadmin

import (
	"context"
	"errors"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// ClusterConfig is a value that holds for a whole cluster. Its Source is that of a report.Setting.
type ClusterConfig struct {
	Config
	// Files are the processes whose files give the value.
	Files []string `json:"files,omitempty"`
}

// ClusterConfigs returns the dynamic defaults of all nodes, sorted by name. Where the cluster reports its other cluster-wide
// settings to the client, they are included.
func (a *Admin) ClusterConfigs(ctx context.Context) ([]ClusterConfig, error) {
	dynamic, err := a.Configs(ctx, Resource{Kind: ClusterResource})
	if err != nil {
		return nil, err
	}
	settings, err := report.Settings.Get(ctx, a.Client(), report.SettingsQuery{})
	if err != nil && !errors.Is(err, report.ErrUnsupported) && errcode.Of(err) != errcode.ClusterAuthorizationFailed {
		return nil, err
	}
	byName := map[string]ClusterConfig{}
	for _, s := range settings.Rows {
		d := configdef.Lookup(configdef.BrokerResource, s.Name)
		readOnly := d == nil || d.Effect() != configdef.AtOnce
		byName[s.Name] = ClusterConfig{Config{Name: s.Name, Value: &s.Value, Source: s.Source, Default: &s.Default, ReadOnly: readOnly}, s.Files}
	}
	for _, c := range dynamic {
		byName[c.Name] = ClusterConfig{Config: c}
	}
	return lists.Map(sortedKeys(byName), func(name string) ClusterConfig { return byName[name] }), nil
}
