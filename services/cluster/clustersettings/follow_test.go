package clustersettings

import (
	"slices"
	"testing"

	"chancery.example/chancery.git/services/extensions/report"
)

func TestAProcessThatIsDownHoldsBackOnlyDeletions(t *testing.T) {
	w := founded(t)
	w.startAll("log.retention.hours=168", "message.max.bytes=5")
	w.start("storaged2", "log.retention.hours=168", "message.max.bytes=5")
	w.crash("storaged2")
	w.start("storaged1", halfAYear, "message.max.bytes=6")
	w.applies(halfAYear)
	w.applies("message.max.bytes=5")
	w.wait()
	w.applies("message.max.bytes=6")

	w.startAll("log.retention.hours=1")
	w.wait()
	w.applies(halfAYear)
	w.applies("message.max.bytes=1048588")
	w.start("storaged2", "log.retention.hours=1")
	w.applies("log.retention.hours=1")
}

func TestARetentionInAnotherServicesFile(t *testing.T) {
	const forever = "log.retention.ms=-1"
	for name, w := range map[string]*world{"new": founded(t), "upgraded": upgraded(t)} {
		t.Log(name)
		w.startAll()
		w.start("gateway1", forever)
		w.wait()
		w.applies(forever)
		w.reports(report.Prolonged)

		w.start("storaged1", "log.retention.hours=1")
		w.reports(report.Prolonged)
		w.stop("gateway1")
		w.applies(forever)
		w.start("gateway1", "log.local.retention.ms=-1")
		w.applies("log.retention.hours=1")
		w.applies("log.local.retention.ms=-2")
	}
}

func TestAValueThatWouldBeLostIsReported(t *testing.T) {
	w := founded(t)
	w.start("controllerd1", "default.replication.factor=3")
	w.start("controllerd2")
	w.reports(report.MissingLine)
	w.crash("controllerd1")
	w.wait()
	w.applies("default.replication.factor=3")
	w.stop("controllerd1")
	w.applies("default.replication.factor=1")
}

func TestAnUndoneAuthorizerKeepsWhoIsAllowed(t *testing.T) {
	const allowing = allowEveryone + "=true"
	w := founded(t)
	inherited := func(want ...string) {
		t.Helper()
		if got := InheritedSuperUsers(w.image); !slices.Equal(got, want) {
			t.Errorf("got the super users %v, want %v", got, want)
		}
	}
	w.start("gateway1", withACLs, allowing, "super.users=User:a;User:b")
	w.start("gateway2", withACLs, allowing, "super.users=User:a;User:b;User:c")
	w.start("gateway1")
	w.start("gateway2")
	w.wait()
	inherited("User:a", "User:b")
	w.applies(allowing)
	w.reports(report.Kept, report.Kept, report.Inherited, report.Inherited)

	w.start("gateway1", "authorizer.class.name=")
	w.applies(allowing)

	w.start("gateway1", withACLs, "super.users=User:b;User:d")
	inherited("User:b")
	w.wait()
	inherited("User:b", "User:d")
	w.applies(allowEveryone + "=false")
}

func TestNothingIsDeletedBeforeAReturningFileIsKnown(t *testing.T) {
	w := founded(t)
	w.start("storaged1", halfAYear)
	w.start("controllerd2", halfAYear)
	w.crash("controllerd2")
	w.wait()
	w.start("storaged1", "log.retention.hours=1")
	w.register("controllerd2")
	w.applies(halfAYear)
}

func TestARemovedLineMakesWayUnlessThatDeletes(t *testing.T) {
	w := founded(t)
	w.start("storaged1", halfAYear, "message.max.bytes=5")
	w.start("storaged2", "log.retention.hours=1", "message.max.bytes=6")
	w.start("storaged1")
	w.wait()
	w.applies("message.max.bytes=6")
	w.applies(halfAYear)
}
