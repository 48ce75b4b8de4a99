package controllerd

import (
	"fmt"
	"maps"
	"path/filepath"

	"chancery.example/chancery.git/controllerd/internal/kraftlog"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// takeoverTopics returns the topics that keep the identity they had in another cluster: all in Kafka's metadata log, and those
// listed by hand, which win.
func takeoverTopics(node *configdef.Node, ownDir string) (map[string]configdef.TakeoverTopic, error) {
	const key = "takeover.metadata.log.dir"
	dir := configdef.TakeoverMetadataLogDir.Of(node)
	if dir == "" {
		return node.TakeoverTopics(), nil
	}
	if filepath.Base(dir) != kraftlog.DirName {
		dir = filepath.Join(dir, kraftlog.DirName)
	}
	if filepath.Clean(dir) == filepath.Join(ownDir, kraftlog.DirName) {
		return nil, fmt.Errorf("%s is this controller's metadata.log.dir, whose %s it overwrites; give it a directory of its own", key, kraftlog.DirName)
	}
	topics, err := kraftlog.ReadTopics(dir)
	if err != nil {
		return nil, fmt.Errorf("%s must hold Apache Kafka's %s, or be removed once the takeover is complete: %w", key, kraftlog.DirName, err)
	}
	maps.Copy(topics, node.TakeoverTopics())
	return topics, nil
}
