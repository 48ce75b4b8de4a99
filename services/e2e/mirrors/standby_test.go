package mirrors

import (
	"testing"

	"chancery.example/chancery.git/services/kafka/report"
)

func TestADrillBringsNoRightAndNoTopicBack(t *testing.T) {
	t.Parallel()
	secured := map[string]string{"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS"}
	east, west := startOne(t, secured), startOne(t, secured)
	east.CreateTopic("orders", 1, -1)
	east.run("acls add --principal leaver --principal stayer --topic orders --operation read")
	west.run("links create east --source %s --topics '.*' --acls '.*'", east.address)
	awaitValue(t, "the rights", "User:leaver/orders User:stayer/orders", west.aclNames)
	west.run("mirrors failover --link east --execute")
	west.run("acls delete --principal leaver --execute")

	east.run("links create west --source %s --topics '.*' --acls '.*'", west.address)
	east.run("mirrors reverse '*' --link west --execute")
	east.run("mirrors promote --link west --execute")
	west.run("mirrors reverse '*' --link east --execute")
	east.CreateTopic("scratch", 1, -1)
	west.run("mirrors list --link east --wait")
	for _, c := range []*cluster{east, west} {
		if got := c.aclNames(); got != "User:stayer/orders" {
			t.Errorf("got the ACLs %q, want only stayer's", got)
		}
	}

	for _, topic := range []string{"orders", "scratch"} {
		east.run("topics delete %s", topic)
		east.awaitSkipped("west", report.SkippedLoop, topic, "mirror of this cluster")
		east.CreateTopic(topic, 1, -1)
		west.awaitSkipped("east", report.SkippedTopic, topic, "earlier topic of that name")
	}
}
