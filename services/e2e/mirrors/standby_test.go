package mirrors

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
)

// site is one of two clusters that stand by for each other. The operator manages its links, and the owner has its topics and ACLs.
type site struct {
	operator, owner *linkSide
	// linkFlags lead a link to the owner, and topics is the operator's pattern for all of the owner's topics.
	linkFlags, topics string
}

func withAuthorizer(more map[string]string) map[string]string {
	properties := map[string]string{"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS"}
	maps.Copy(properties, more)
	return properties
}

func startOperatorsSite(t *testing.T) site {
	t.Helper()
	c := startOne(t, withAuthorizer(nil))
	return site{operator: c, owner: c, topics: "*"}
}

func startTenantsSite(t *testing.T) site {
	t.Helper()
	operator := testkit.FreeAddress(t)
	own := testkit.FreeAddress(t)
	testkit.StartAll(t, testkit.AllOptions{Properties: quick(withAuthorizer(map[string]string{
		"listeners": "PLAINTEXT://" + operator + ",ACME://" + own, "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,ACME:PLAINTEXT",
		"tenant.listener.names": "ACME",
	}))})
	c := connectTo(t, operator)
	c.Run("tenants create acme listeners=ACME super.users=User:ANONYMOUS")
	return site{operator: c, owner: connectTo(t, own), linkFlags: "--tenant acme", topics: "@acme/*"}
}

func (s site) linkCommand(name string, source site) string {
	return fmt.Sprintf("links create %s --source %s --topics '.*' --acls '.*' %s", name, source.owner.address, s.linkFlags)
}

func (s site) reverse(link string) {
	s.operator.t.Helper()
	s.operator.Runf("mirrors reverse '%s' --link %s --execute", s.topics, link)
}

func TestADrillBringsNoRightAndNoTopicBack(t *testing.T) {
	slots.Parallel(t)
	drill(t, startOperatorsSite(t), startOperatorsSite(t))
}

// A link that logs in to a tenant knows that cluster only by the tenant's cluster id.
func TestATenantsDrillBringsNoRightAndNoTopicBack(t *testing.T) {
	slots.Parallel(t)
	drill(t, startTenantsSite(t), startTenantsSite(t))
}

func TestATenantMirrorsTheStandbysCopyOfTheOperatorsTopic(t *testing.T) {
	slots.Parallel(t)
	east := startTenantsSite(t)
	west := startOperatorsSite(t)
	east.operator.CreateTopic("orders", 1, -1)
	east.operator.write("orders", 0, "a")
	west.operator.Runf("links create east --source %s --topics orders", east.operator.address)
	west.operator.awaitCopy(east.operator, "orders")
	east.operator.Run(east.linkCommand("west", west))
	east.operator.Run("mirrors list --link west --wait")
	east.owner.awaitCopy(east.operator, "orders")
}

func TestATrialRevokesOnlyTheRightsOnItsTopic(t *testing.T) {
	slots.Parallel(t)
	east := startTenantsSite(t)
	west := startTenantsSite(t)
	east.owner.CreateTopic("orders", 1, -1)
	east.owner.CreateTopic("invoices", 1, -1)
	east.owner.Run("acls add --principal leaver --topic orders --operation read")
	east.owner.Run("acls add --principal leaver --group billing --operation read")
	west.operator.Run(west.linkCommand("east", east))
	awaitValue(t, "the rights", "User:leaver/billing User:leaver/orders", west.owner.aclNames)
	west.operator.Run("mirrors failover @acme/orders --execute")
	west.owner.Run("acls delete --principal leaver --execute")
	west.owner.Run("acls add --principal tester --group trial --operation read")

	east.operator.Run(east.linkCommand("west", west))
	east.operator.Run("mirrors reverse @acme/orders --link west --execute")
	awaitValue(t, "the rights during the trial", "User:leaver/billing", east.owner.aclNames)
	awaitValue(t, "the differences", 2, func() int {
		return strings.Count(east.operator.Run("links describe west"), "once the source has ended all mirrors")
	})
	west.operator.Run("mirrors failover --link east --execute")
	awaitValue(t, "the rights after the swap", "User:tester/trial", east.owner.aclNames)
}

func drill(t *testing.T, east, west site) {
	east.owner.CreateTopic("orders", 1, -1)
	east.owner.Run("acls add --principal leaver --principal stayer --topic orders --operation read")
	east.owner.Run("acls add --principal leaver --group billing --operation read")
	west.operator.Run(west.linkCommand("east", east))
	awaitValue(t, "the rights", "User:leaver/billing User:leaver/orders User:stayer/orders", west.owner.aclNames)
	west.operator.Run("mirrors failover --link east --execute")
	west.owner.Run("acls delete --principal leaver --execute")

	preview := east.operator.Shell().Run("chancery " + east.linkCommand("west", west) + " --dry-run")
	wantOutput(t, preview, `User:leaver .*would be deleted here`)
	east.operator.Run(east.linkCommand("west", west))
	east.reverse("west")
	east.operator.Run("mirrors promote --link west --execute")
	west.reverse("east")
	east.owner.CreateTopic("scratch", 1, -1)
	west.operator.Run("mirrors list --link east --wait")
	for _, s := range []site{east, west} {
		if got := s.owner.aclNames(); got != "User:stayer/orders" {
			t.Errorf("got the ACLs %q, want only stayer's", got)
		}
	}

	for _, topic := range []string{"orders", "scratch"} {
		east.owner.Runf("topics delete %s", topic)
		east.operator.awaitSkipped("west", report.SkippedLoop, topic, "mirror of this cluster")
		east.owner.CreateTopic(topic, 1, -1)
		west.operator.awaitSkipped("east", report.SkippedTopic, topic, "earlier topic of that name")
	}
}
