package mirrors

import (
	"testing"

	"chancery.example/chancery.git/services/kafka/report"
	"chancery.example/chancery.git/services/testkit/slots"
)

func TestADrillBringsNoRightAndNoTopicBack(t *testing.T) {
	slots.Parallel(t)
	secured := map[string]string{"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS"}
	east, west := startOne(t, secured), startOne(t, secured)
	east.CreateTopic("orders", 1, -1)
	east.Run("acls add --principal leaver --principal stayer --topic orders --operation read")
	west.Runf("links create east --source %s --topics '.*' --acls '.*'", east.address)
	awaitValue(t, "the rights", "User:leaver/orders User:stayer/orders", west.aclNames)
	west.Run("mirrors failover --link east --execute")
	west.Run("acls delete --principal leaver --execute")

	east.Runf("links create west --source %s --topics '.*' --acls '.*'", west.address)
	east.Run("mirrors reverse '*' --link west --execute")
	east.Run("mirrors promote --link west --execute")
	west.Run("mirrors reverse '*' --link east --execute")
	east.CreateTopic("scratch", 1, -1)
	west.Run("mirrors list --link east --wait")
	for _, c := range []*linkSide{east, west} {
		if got := c.aclNames(); got != "User:stayer/orders" {
			t.Errorf("got the ACLs %q, want only stayer's", got)
		}
	}

	for _, topic := range []string{"orders", "scratch"} {
		east.Runf("topics delete %s", topic)
		east.awaitSkipped("west", report.SkippedLoop, topic, "mirror of this cluster")
		east.CreateTopic(topic, 1, -1)
		west.awaitSkipped("east", report.SkippedTopic, topic, "earlier topic of that name")
	}
}
