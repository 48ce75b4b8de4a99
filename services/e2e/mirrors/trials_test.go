package mirrors

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

func TestAFailoverDuringATrialServesNoneOfIt(t *testing.T) {
	slots.Parallel(t)
	east, west := startPlatforms(t, nil, nil)
	east.addTenant("acme", "orders")
	east.setUser("@acme/leaky", "secret")
	east.as("acme").write("orders", 0, "a", "b")
	east.as("acme").Commit("billing", "orders", 1)
	west.copyAll(east)
	trial := west.as("acme")
	trial.awaitCommitted("billing", "orders", 1)
	west.follow("tasks/disaster-recovery.md", "Try one tenant", strings.NewReplacer("--context west", "-b "+west.address))

	west.Run("mirrors try --tenant acme --execute")
	east.as("acme").write("orders", 0, "lost")
	trial.write("orders", 0, "made-up")
	trial.CreateTopic("reports", 1, -1)
	trial.Commit("tester", "orders", 3)
	member := trial.NewClient(kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
	must(t, member.CommitRecords(wait.Context(t), member.PollFetches(wait.Context(t)).Records()...))
	west.refuses("chancery topics delete @acme/orders", "acme")
	west.refuses("chancery configs set topic @acme/orders retention.ms=1", "being tried")
	west.refuses("chancery mirrors list --link east --wait", "in a trial")
	east.Run("users delete @acme/leaky")
	west.awaitLogin("@acme/leaky", "secret", false)
	east.awaitTenant("acme", "")

	east.all.Stop()
	wantOutput(t, west.Run("mirrors failover --link east --execute"), `trial of tenant acme is discarded first.* is \d`, `^@acme/orders:0 +2 +- `)
	west.as("acme").wantValues("orders", "a", "b")
	if got := west.as("acme").Committed("billing", "orders").At; got != 1 {
		t.Errorf("the group has offset %d, want the copied 1", got)
	}
	wantIn(t, west.Run("topics list")+west.Run("groups list"), "!reports", "!tester")
}

func TestOnlyCopiedGroupsAreDeletedWithTheSources(t *testing.T) {
	slots.Parallel(t)
	east, west := startPlatforms(t, nil, nil)
	east.addTenant("acme", "orders", "prices", "kept")
	acme := east.as("acme")
	acme.Commit("of-the-last-copy", "kept", 0)
	acme.write("orders", 0, "a")
	for _, group := range []string{"gone", "stays"} {
		acme.Commit(group, "orders", 1)
		acme.Commit(group, "prices", 0)
	}
	west.copyAll(east)
	standby := west.as("acme")
	standby.awaitCommitted("gone", "orders", 1)
	standby.awaitCommitted("stays", "orders", 1)
	standby.Commit("only-here", "orders", 1)
	west.all.Stop() // A new instance does not know where the groups came from.
	west.all.Start()
	acme.Commit("stays", "orders", 0)
	standby.awaitCommitted("stays", "orders", 0)

	standby.awaitCommitted("of-the-last-copy", "kept", 0)
	west.Run("configs set topic @acme/kept deletion.protection.enable=true")
	east.Run("topics delete @acme/kept")
	_, _ = acme.AdminClient.DeleteGroup(wait.Context(t), "of-the-last-copy") // It may have gone with its only topic.
	east.Run("groups delete @acme/gone")
	_, err := acme.AdminClient.DeleteOffsets(wait.Context(t), "stays", kadm.TopicsSet{"orders": {0: {}}})
	must(t, err)
	west.awaitOutput("groups list", "gone", false)
	west.awaitOutput("groups describe @acme/stays", "orders", false)
	east.Run("tenants delete acme --delete-topics")
	west.awaitOutput("links describe east", "the source has deleted it", true)
	west.refuses("chancery mirrors list --link east --wait", "the source has deleted it")
	wantIn(t, west.Run("groups list"), "stays", "only-here", "of-the-last-copy")
}

func TestNoTenantHoldsBackAnother(t *testing.T) {
	slots.Parallel(t)
	east, west := startPlatforms(t, nil, nil)
	for _, name := range []string{"acme", "globex", "kept", "stays"} {
		east.addTenant(name, "orders")
	}
	east.Run("tenants share @acme/orders --with kept --as theirs")
	west.copyAll(east)
	west.Run("configs set topic @kept/orders deletion.protection.enable=true")
	east.Run("topics delete @kept/orders")
	west.awaitOutput("mirrors list @kept/orders", "stopped", true)
	said := west.Shell().Run("chancery mirrors promote --tenant acme --tenant globex --tenant kept --execute")
	wantIn(t, said, "tenant kept was left out", "shared at the source with kept", "[exit status")
	for name, state := range map[string]mirror.State{"acme": mirror.Promoted, "globex": mirror.Promoted, "kept": mirror.Mirroring, "stays": mirror.Mirroring} {
		west.awaitTenant(name, state)
	}
	west.refuses("chancery mirrors failover --link east --link other", "more than once")
}

func TestWhatOnlyTheOldPrimaryHadComesBack(t *testing.T) {
	slots.Parallel(t)
	east, west := startPlatforms(t, withTiering(t), nil)
	east.addTenant("acme", "orders")
	east.setUser("@acme/contractor", "secret")
	east.setUser("@acme/rotated", "first")
	east.setUser("@acme/rotated", "second", "--close-connections")
	west.copyAll(east)
	west.Run("links alter east --unchecked --source " + testkit.FreeAddress(t))
	west.awaitOutput("links list", "failing", true)
	east.Run("users delete @acme/contractor")
	east.Run("topics create @acme/fresh -p 2 -c retention.ms=-1")
	east.as("acme").write("fresh", 1, "only-here")
	east.Run("topics create @acme/empty")
	east.Run("topics create @acme/history -c remote.storage.enable=true")
	west.Run("mirrors failover --link east --execute")

	east.linkTo(west, "--tenants '.*'")
	wantIn(t, east.Run("mirrors reverse --link west"), "chancery users delete '@acme/contractor'", "!rotated")
	east.Run("mirrors reverse --link west --save surplus.jsonl --execute")
	wantIn(t, east.Run("topics list"), "@acme/history")
	east.Run("mirrors recover surplus.jsonl --tenant acme --execute -b " + west.address)
	wantIn(t, west.Run("topics list"), "@acme/empty")
	east.catchUp(west)
	east.as("acme").wantValues("fresh", "only-here")
	if got := west.TopicConfig(west.prefixOf("acme")+"fresh", "retention.ms"); got != "-1" {
		t.Errorf("the topic has retention.ms=%s, want the one that it had", got)
	}
}

func TestTheReturnToAPrimaryThatWasBuiltAgain(t *testing.T) {
	slots.Parallel(t)
	east, west := startPlatforms(t, nil, nil)
	east.addTenant("acme", "orders")
	east.as("acme").write("orders", 0, "a")
	west.copyAll(east)
	east.all.Stop()
	west.Run("mirrors failover --link east --execute")

	east = startPlatform(t, "east", east.ca, nil)
	east.saveCredentials("west", "link", linkPassword)
	west.Run("links alter east --unchecked --source " + east.secure)
	west.awaitOutput("links describe east", "another cluster answers", true)
	west.refuses("chancery mirrors reverse '*' --link east --execute", "has fenced none")
	addresses := strings.NewReplacer("west:9097", west.secure, "--context east", "-b "+east.address, "--context west", "-b "+west.address)
	east.follow("tasks/disaster-recovery.md", "Make the old primary a mirror", addresses)
	east.follow("tasks/disaster-recovery.md", "Return", addresses)
	east.as("acme").write("orders", 0, "b")
	west.awaitCopy(east.linkSide, east.prefixOf("acme")+"orders")
	west.as("acme").wantValues("orders", "a", "b")
}
