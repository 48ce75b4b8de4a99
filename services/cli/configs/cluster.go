package configs

import (
	"context"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// listClusterConfigs prints the values in force, and where each comes from.
func listClusterConfigs(ctx context.Context, s *session.Session, keys []string, all bool) error {
	configs, err := s.Admin.ClusterConfigs(ctx)
	if err != nil {
		return err
	}
	nothing := "such configs are set"
	if len(keys) == 0 && !all {
		nothing = "configs are set; --all shows the defaults"
		configs = slices.DeleteFunc(configs, func(c kafkaadmin.ClusterConfig) bool { return c.Source == report.FromDefault })
	}
	for i, key := range keys {
		keys[i] = configdef.SettingName(key)
	}
	configs = session.Matching(nil, configs, keys, func(c kafkaadmin.ClusterConfig) string { return c.Name })
	return session.List(s, nothing, configs, nil, "CONFIG VALUE SOURCE FILES | DEFAULT READ-ONLY", func(c kafkaadmin.ClusterConfig) output.Row {
		return slices.Insert(configRowFor(all)(c.Config), 3, any(strings.Join(c.Files, ", ")))
	})
}
