package instance

import (
	"strings"
	"time"

	"chancery.example/chancery.git/services/base/backoff"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/tiering/internal/objectstore/stores"
)

// Settings are the parsed Properties.
type Settings struct {
	Node     *configdef.Node
	Enabled  bool
	Interval time.Duration
	Retry    backoff.Policy
	Jitter   float64
	Pending  int
	// Limits may change while the instance runs.
	Limits    *Limits
	MaxCustom int
	// CheckInterval is the length of a round of the continuous check, and SampleRate what it may read in a second.
	CheckInterval time.Duration
	SampleRate    int64
}

func newSettings(c Config) Settings {
	node := configdef.NewNodeOf(configdef.Tiering, c.Properties)
	return Settings{
		Node:     node,
		Enabled:  node.Bool("remote.log.storage.system.enable"),
		Interval: node.Duration("remote.log.manager.task.interval.ms"),
		Retry: backoff.Policy{
			Base: node.Duration("remote.log.manager.task.retry.backoff.ms"), Max: node.Duration("remote.log.manager.task.retry.backoff.max.ms"),
		},
		Jitter:    node.Double("remote.log.manager.task.retry.jitter"),
		Pending:   node.Int("remote.log.reader.max.pending.tasks"),
		Limits:    newLimits(node),
		MaxCustom: node.Int("remote.log.metadata.custom.metadata.max.bytes"),

		CheckInterval: node.Duration("remote.log.check.interval.ms"),
		SampleRate:    node.Long("remote.log.check.sample.bytes.per.second"),
	}
}

// Store returns the settings of the store and of its reader.
func (s *Settings) Store(c Config, clusterID string) (*stores.Config, error) {
	return stores.Parse(c.Properties, s.Node.String("remote.log.storage.manager.impl.prefix"), clusterID)
}

// NamesBucket reports whether the settings point to a bucket, whichever store they select.
func NamesBucket(properties map[string]string) bool {
	prefix := configdef.NewNode(properties).String("remote.log.storage.manager.impl.prefix")
	return strings.TrimSpace(properties[prefix+"bucket"]+properties[prefix+"endpoint"]) != ""
}
