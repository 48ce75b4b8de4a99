package mirrors

import (
	"regexp"
	"strconv"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
)

func TestAPreviewLeavesOutNothingThatWouldFollow(t *testing.T) {
	slots.Parallel(t)
	east, west := startPlatforms(t, nil, nil)
	east.addTenant("acme")
	east.addTenant("reader")
	east.Run("topics create @acme/orders -p 1 -c relay.enable=false")
	east.Run("tenants share @acme/orders --with reader")
	if preview := west.linkTo(east, "--tenants '.*' --dry-run"); strings.Contains(preview, "REASON") {
		t.Errorf("got %s, want nothing left out", preview)
	}
	wantOutput(t, west.linkTo(east, "--tenants reader --dry-run"), `shared topic orders +its topic .* is not here`)
}

func TestTenantsDeleteAndRecreate(t *testing.T) {
	slots.Parallel(t)
	east, west := startPlatforms(t, nil, nil)
	east.addTenant("acme", "gone", "again")
	east.addTenant("phoenix")
	west.copyAll(east)

	east.Run("tenants delete phoenix --delete-topics")
	east.addTenant("phoenix")
	west.awaitOutput("links describe east", "phoenix (recreated)", true)
	wantOutput(t, west.Run("mirrors failover --link east"), `does not copy tenant phoenix: another tenant has its name`)
	west.Run("tenants delete phoenix --delete-topics")

	east.Run("topics delete @acme/gone @acme/again")
	east.Run("topics create @acme/again -p 1")
	east.as("acme").write("again", 0, "new")
	west.awaitOutput("links describe east", "its copy stays until", true)
	wantIn(t, west.Run("mirrors list --link east --wait"), "!@acme/gone")
	wantIn(t, west.Run("topics list"), "@acme/gone")
	wantIn(t, west.Run("diagnose"), "!WARNING")
	west.Run("mirrors promote --link east --execute")
	west.as("acme").wantValues("again", "new")

	wantIn(t, west.Run("topics list"), "!@acme/gone")

	west.Run("topics delete @acme/again")
	west.Run("topics create @acme/again -p 1")
	east.linkTo(west, "--tenants '.*'")
	wantOutput(t, east.Run("mirrors reverse --link west --save surplus.jsonl --execute"), `^@acme/again:0 +delete +1 `)
	east.catchUp(west)
	east.as("acme").wantValues("again")
	wantIn(t, east.Run("mirrors recover surplus.jsonl --execute -b "+west.address), "the tenant has deleted it")
}

func TestATenantsFailoverIsUndone(t *testing.T) {
	slots.Parallel(t)
	east, west := startPlatforms(t, nil, nil)
	east.addTenant("acme", "orders")
	west.copyAll(east)
	west.Run("mirrors failover --link east --tenant acme --execute")
	west.as("acme").write("orders", 0, "trial")
	west.setUser("@acme/tester", "trial")
	east.awaitTenant("acme", mirror.Fenced)

	west.Run("topics create @acme/reports -p 1")
	east.Run("mirrors resume --tenant acme")
	west.refuses("chancery mirrors list --link east --wait", "both clusters serve it")
	west.Run("mirrors reverse --link east --tenant acme --discard --execute")
	wantIn(t, west.Run("topics list"), "!@acme/reports")
	east.as("acme").write("orders", 0, "real")
	west.catchUp(east)
	west.as("acme").wantValues("orders", "real")
	west.awaitLogin("@acme/tester", "trial", false)
}

func TestASecondStandbyNoticesTheFirstOnesTakeover(t *testing.T) {
	slots.Parallel(t)
	east, west := startPlatforms(t, nil, nil)
	north := startPlatform(t, "north", east.ca, nil)
	north.saveCredentials("east", "link", linkPassword)
	east.addTenant("acme", "orders")
	west.copyAll(east)
	north.copyAll(east)
	west.Run("mirrors promote --link east --execute")
	west.as("acme").write("orders", 0, "a")
	north.awaitOutput("diagnose", "has taken it over", true)
	north.refuses("chancery mirrors promote --link east --execute", "has taken it over")
	wantOutput(t, north.Run("mirrors failover --link east"), `warning: tenant acme has no whole standby`)

	// The two standbys now form a chain, whose end cannot fence the primary.
	east.linkTo(west, "--tenants '.*'")
	east.Run("mirrors reverse --link west --execute")
	east.catchUp(west)
	north.awaitOutput("mirrors promote --link east", "the source is itself a standby", true)
	north.refuses("chancery mirrors promote --link east --execute", "cannot be promoted")
	north.catchUp(east)
	north.as("acme").wantValues("orders", "a")
}

func TestAFailoverInTheMiddleOfAPromotion(t *testing.T) {
	slots.Parallel(t)
	east, west := startPlatforms(t, nil, nil)
	east.addTenant("acme", "orders")
	west.copyAll(east)
	west.Run("mirrors promote --link east --hold --execute")
	west.Run("links alter east --exclude-tenants acme")
	west.refuses("chancery tenants delete acme --delete-topics", "being promoted")
	east.all.Stop()
	west.Run("mirrors failover --link east --execute")
	west.as("acme").write("orders", 0, "a")
	east.all.Start()
	east.awaitTenant("acme", mirror.Fenced)
}

func TestAReversalLogsInOnceForAllTopics(t *testing.T) {
	slots.Parallel(t)
	const topics = report.MaxComparedTopics + 2
	east, west := startPlatforms(t, nil, nil)
	east.addTenant("acme")
	east.Runf("topics create $(seq -f @acme/topic-%%g %d) -p 1", topics)
	west.copyAll(east)
	west.Run("mirrors promote --link east --execute")
	east.linkTo(west, "--tenants '.*'")
	east.Run("mirrors reverse --link west --execute")
	if reversed := strings.Count(east.Run("mirrors list --link west --wait"), "@acme/topic-"); reversed != topics {
		t.Errorf("got %d mirrors, want %d", reversed, topics)
	}
	counter := regexp.MustCompile(`successful_authentication_total\{listener="SECURE"\} (\d+)`)
	logins, err := strconv.Atoi(counter.FindStringSubmatch(testkit.Metrics(t, west.all.Admin))[1])
	if err != nil || logins >= topics {
		t.Errorf("got %d logins at the source (%v), want fewer than its %d topics", logins, err, topics)
	}
}

func TestATenantsAdminNeedNotBeAtTheSource(t *testing.T) {
	slots.Parallel(t)
	east, west := startPlatforms(t, nil, nil)
	west.addTenant("acme")
	west.setUser("@acme/bob", "secret")
	west.linkTo(east, "--tenant acme --topics '.*'")
	west.awaitOutput("diagnose", "bob: of the link east", true)
	wantIn(t, west.Shell().Run("chancery diagnose"), "!admin: of the link")
	west.Run("links alter east --acls '.*'")
	west.awaitOutput("diagnose", "admin: of the link east", true)
}

func TestALinkToTheTenantsListenerIsExplained(t *testing.T) {
	slots.Parallel(t)
	east, west := startPlatforms(t, nil, nil)
	west.refuses("chancery links create east --source "+east.shared+" --credentials east --tenants '.*'", "a listener for tenants")
}

func TestTablesOfMirrorsAreSortedByTenant(t *testing.T) {
	slots.Parallel(t)
	east, west := startPlatforms(t, nil, nil)
	for _, name := range strings.Split("abcdef", "") {
		east.addTenant(name, "orders")
	}
	const sorted = `(?s)@a/orders.*@b/orders.*@c/orders.*@d/orders.*@e/orders.*@f/orders`
	wantOutput(t, west.linkTo(east, "--tenants '.*'"), sorted)
	west.catchUp(east)
	wantOutput(t, west.Run("links list"), `TENANTS\n.* \.\*`)
	for _, command := range []string{"links describe east", "mirrors verify --link east", "mirrors promote --link east --execute"} {
		wantOutput(t, west.Run(command), sorted)
	}
	east.linkTo(west, "--tenants '.*'")
	wantOutput(t, east.Run("mirrors reverse --link west"), sorted)
}

func TestAFailoverIsRepeatedWithoutItsSource(t *testing.T) {
	slots.Parallel(t)
	east, west := startPlatforms(t, nil, nil)
	east.addTenant("acme", "orders")
	east.addTenant("doomed")
	west.copyAll(east)
	west.awaitTenant("doomed", mirror.Mirroring)
	east.Run("tenants delete doomed --delete-topics")
	west.awaitOutput("links describe east", "the source has deleted it", true)
	west.Run("mirrors pause --link east")
	east.as("acme").write("orders", 0, "a", "b")
	west.awaitOutput("mirrors failover --link east", "Not copied: 2 offsets in 1 partition, such as @acme/orders:0.", true)
	east.all.Stop()
	west.refuses("chancery mirrors promote --link east --tenant acme --execute", "if the source is lost")
	west.Run("mirrors failover --link east --execute")
	wantIn(t, west.Run("mirrors failover --link east --execute"), "!does not copy")
}
