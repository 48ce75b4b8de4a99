// Package topics has the commands for topics.
package topics

import (
	"github.com/spf13/cobra"

	"chancery.example/chancery.git/services/cli/nodes"
	"chancery.example/chancery.git/services/cli/points"
	"chancery.example/chancery.git/services/cli/records"
	"chancery.example/chancery.git/services/cli/session"
)

// Command returns 'chancery topics'.
func Command(e session.Env) *cobra.Command {
	return e.Noun("topics", "List, describe, create, copy and delete topics", topicsList, topicsDescribe, topicsCreate, topicsDelete,
		topicsAddPartitions, nodes.SetReplicasOfTopics, topicsTrim, points.RestoreTopic, records.Copy, topicsVerify, topicsRecopy, topicsUsage, topicsHot, topicsCrossZone)
}
