// Package settings holds what a tiering instance was started with, and the limits that follow the dynamic configs.
package settings

import (
	"strings"
	"time"

	"chancery.example/chancery.git/services/base/backoff"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/rpc/controllerclient"
	"chancery.example/chancery.git/tiering/internal/objectstore/stores"
)

// Settings never change.
type Settings struct {
	NodeID int32
	// Rack is the instance's zone.
	Rack string
	// Properties are the settings as they were written, and the rest is parsed from them.
	Properties map[string]string

	Node      *configdef.Node
	Enabled   bool
	Interval  time.Duration
	Retry     backoff.Policy
	Jitter    float64
	Pending   int
	MaxCustom int
	// CheckInterval is the length of a round of the continuous check, and SampleRate what it may read in a second.
	CheckInterval time.Duration
	SampleRate    int64
}

// New parses the settings.
func New(c controllerclient.Instance) *Settings {
	node := configdef.NewNodeOf(configdef.Tiering, c.Properties)
	return &Settings{
		NodeID: c.NodeID, Rack: c.Rack, Properties: c.Properties,

		Node:     node,
		Enabled:  configdef.RemoteLogStorageSystemEnable.Of(node),
		Interval: configdef.RemoteLogManagerTaskIntervalMs.Duration(node),
		Retry: backoff.Policy{
			Base: configdef.RemoteLogManagerTaskRetryBackoffMs.Duration(node), Max: configdef.RemoteLogManagerTaskRetryBackoffMaxMs.Duration(node),
		},
		Jitter:    configdef.RemoteLogManagerTaskRetryJitter.Of(node),
		Pending:   configdef.RemoteLogReaderMaxPendingTasks.Of(node),
		MaxCustom: configdef.RemoteLogMetadataCustomMetadataMaxBytes.Of(node),

		CheckInterval: configdef.RemoteLogCheckIntervalMs.Duration(node),
		SampleRate:    configdef.RemoteLogCheckSampleBytesPerSecond.Of(node),
	}
}

// Store returns the settings of the store and of its reader.
func (s *Settings) Store(clusterID string) (*stores.Config, error) {
	return stores.Parse(s.Properties, configdef.RemoteLogStorageManagerImplPrefix.Of(s.Node), clusterID)
}

// KeepsPoints reports whether recovery points are on.
func (s *Settings) KeepsPoints() bool {
	return s.Enabled && configdef.RecoveryPointsEnable.Of(s.Node)
}

// NamesBucket reports whether the settings point to a bucket, whichever store they select.
func NamesBucket(properties map[string]string) bool {
	prefix := configdef.RemoteLogStorageManagerImplPrefix.Of(configdef.NewNode(properties))
	return strings.TrimSpace(properties[prefix+"bucket"]+properties[prefix+"endpoint"]) != ""
}
