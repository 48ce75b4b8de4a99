package tiering

import (
	"context"
	"slices"

	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/tiering/internal/objectstore/storecheck"
	"chancery.example/chancery.git/tiering/internal/objectstore/stores"
)

// StoreReport is what trying an object store has shown.
type StoreReport struct {
	Works    bool                 `json:"works"`
	Findings []storecheck.Finding `json:"findings"`
}

// CheckStore tries the object store of a service's settings. It needs no cluster.
func CheckStore(ctx context.Context, properties map[string]string) (*StoreReport, error) {
	node := configdef.NewNode(properties)
	config, err := stores.Parse(properties, configdef.RemoteLogStorageManagerImplPrefix.Of(node), configdef.ClusterID.Of(node))
	if err != nil {
		return nil, err
	}
	findings, err := storecheck.Run(ctx, storecheck.Options{
		Name: configdef.RemoteLogStorageManagerClassName.Of(node), Config: *config, Points: configdef.RecoveryPointsEnable.Of(node),
	})
	if err != nil {
		return nil, err
	}
	if !configdef.RemoteLogStorageSystemEnable.Of(node) {
		findings = append(findings, storecheck.Finding{
			Check: "settings", Result: storecheck.Warning, Detail: "a tiering instance uses the store only with remote.log.storage.system.enable=true",
		})
	}
	failed := slices.ContainsFunc(findings, func(f storecheck.Finding) bool { return f.Result == storecheck.Failed })
	return &StoreReport{Works: !failed, Findings: findings}, nil
}
