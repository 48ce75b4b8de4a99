package syncer

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/mirroring/internal/plan"
)

const prefix = "_t4k3x9q-"

// withACLs is a setup in which the link selects the given ACLs and all others.
func withACLs(bindings ...acl.Binding) func(*world) {
	return func(w *world) {
		w.link.ACLs = everyName()
		w.source.acls = bindings
	}
}

func aclRow(b acl.Binding) string { return "acl " + b.String() }

func TestADenyFollowsWithTheAllowThatItLimits(t *testing.T) {
	wanted := []acl.Binding{allow("bob", "*"), deny("bob", "payroll"), deny("bob", "salaries"), deny("*", "secrets")}
	inWorld(t, func(w *world) {
		w.link.ACLs.Include = []string{"User:bob"}
		w.source.acls = append([]acl.Binding{deny("carol", "orders")}, wanted...)
		w.createTopic("payroll")
	}, func(w *world) {
		w.wantACLs(wanted...)
		w.after(aConfigRound, func() { w.createTopic("salaries") })
		w.wantACLs(wanted...)
		w.after(aConfigRound, func() { w.source.acls = wanted[:1] })
		w.wantACLs(wanted[0])
	})
}

func TestADenyOutlastsItsSourceWhileAnAllowDoes(t *testing.T) {
	all := []acl.Binding{allow("bob", "orders"), deny("bob", "*")}
	inWorld(t, func(w *world) {
		withACLs(all...)(w)
		w.source.create("running")
	}, func(w *world) {
		w.after(aConfigRound, func() { w.enter("orders", mirror.Sealed, false) })
		w.after(aConfigRound, func() { w.source.acls = nil })
		w.wantACLs(all...)
		w.wantSkipped(w.report().Skipped, aclRow(all[1]), "limits an ALLOW")
		w.after(aConfigRound, func() { w.deleteACLs(all[0]) })
		w.wantACLs()
	})
}

func TestARefusedDenyHoldsUpNewRightsButNoRevocation(t *testing.T) {
	inWorld(t, withACLs(allow("leaver", "orders")), func(w *world) {
		w.after(aConfigRound, func() {
			w.refused["User:*"] = true
			w.source.acls = []acl.Binding{allow("bob", "*"), deny("*", "secrets")}
		})
		w.wantACLs()
		w.after(aConfigRound, func() { clear(w.refused) })
		w.wantACLs(allow("bob", "*"), deny("*", "secrets"))
	})
}

func TestARightThatBothClustersHaveIsRevokedInBoth(t *testing.T) {
	inWorld(t, func(w *world) {
		withACLs(allow("leaver", "orders"))(w)
		w.addACLs(allow("leaver", "orders"), allow("local", "orders"))
	}, func(w *world) {
		w.after(aConfigRound, func() { w.source.acls = nil })
		w.wantACLs(allow("local", "orders"))
	})
}

func TestARightThatIsRevokedHereDoesNotComeBack(t *testing.T) {
	right := allow("leaver", "orders")
	inWorld(t, withACLs(right), func(w *world) {
		w.after(aConfigRound, func() { w.enter("orders", mirror.Sealed, false) })
		w.after(aConfigRound, func() { w.deleteACLs(right) })
		w.restart()
		w.after(aConfigRound, func() { w.enter("orders", mirror.Mirroring, false) })
		w.wantACLs()
		w.wantSkipped(w.report().Skipped, aclRow(right), "deleted here")

		w.after(aConfigRound, func() { w.source.acls = nil })
		w.after(aConfigRound, func() { w.source.acls = []acl.Binding{right} })
		w.wantACLs(right)
	})
}

func TestAFormerPrimaryLosesTheRightsThatWereRevokedMeanwhile(t *testing.T) {
	revoked := allow("leaver", "*")
	uncopied := allow("newcomer", "*")
	others := allow("third", "*")
	inWorld(t, func(w *world) {
		withACLs()(w)
		w.source.topics["orders"].state = takenOver()
		w.addACLs(revoked, uncopied, others)
		w.source.chancery = true
		w.source.revoked = []report.Revoked{
			{SourceClusterID: "here", ACLs: []string{mirror.ACLKey(revoked)}}, {SourceClusterID: "third", ACLs: []string{mirror.ACLKey(others)}},
		}
	}, func(w *world) {
		w.wantACLs(uncopied, others)
		w.wantSkipped(w.report().Skipped, aclRow(uncopied), "only this cluster", aclRow(others), "only this cluster")
	})
}

func TestNothingFollowsOnceTheLastMirrorHasEnded(t *testing.T) {
	inWorld(t, func(w *world) {
		withACLs(allow("bob", "*"))(w)
		w.link.Quotas = everyName()
		w.source.quotas = map[string]float64{"alice": 5}
	}, func(w *world) {
		w.want("the users", w.report().UsersWithoutLogin, "[alice bob]")
		w.after(aRound, func() { w.enter("orders", mirror.Sealed, false) })
		w.after(aConfigRound, func() {
			w.source.acls = []acl.Binding{allow("carol", "*"), deny("bob", "x")}
			w.source.quotas = nil
		})
		w.wantACLs(allow("bob", "*"))
		w.want("the quota", w.Image().ClientQuota(metadata.QuotaEntity{User: metadata.QuotaName{Set: true, Name: "alice"}})[quotaKey], 5)
	})
}

func TestAFormerPrimaryKnowsWhatItsSourceHasTakenFromIt(t *testing.T) {
	const level = "share.isolation.level"
	revoked := allow("leaver", "*")
	inWorld(t, func(w *world) {
		withACLs(revoked)(w)
		w.source.topics["orders"].state = takenOver()
		w.set(metadata.ResourceGroup, "workers", level, "read_uncommitted")
		w.source.groupConfigs["workers"] = map[string]string{level: "read_committed"}
		w.source.chancery = true
		w.source.revoked = []report.Revoked{{SourceClusterID: "here", Taken: map[string]string{
			mirror.ACLKey(revoked): mirror.ACLCreated, plan.GroupConfig{Group: "workers", Key: level}.LedgerKey(): "read_uncommitted",
		}}}
	}, func(w *world) {
		w.wantACLs()
		w.wantSkipped(w.report().Skipped, aclRow(revoked), "took it from here")
		w.want("the group's config", w.Image().Config(metadata.ResourceGroup, "workers")[level], "read_committed")
	})
}

// takenOver is the state of a source's topic that was a mirror of this cluster.
func takenOver() *report.Mirror {
	return &report.Mirror{Topic: mirror.Topic{State: mirror.FailedOver}, SourceClusterID: "here"}
}

// standing is the state of a source's topic that has been a mirror of this cluster for long.
func standing() *report.Mirror {
	return &report.Mirror{Topic: mirror.Topic{State: mirror.Mirroring}, SourceClusterID: "here"}
}

// The standby has failed over orders, and has changed everything. This cluster goes on serving invoices.
func TestATrialChangesNothingInThePrimaryUntilTheRolesAreSwapped(t *testing.T) {
	const level, limit = "share.isolation.level", "share.delivery.count.limit"
	user := func(name string) metadata.QuotaEntity {
		return metadata.QuotaEntity{User: metadata.QuotaName{Set: true, Name: name}}
	}
	ofOrders := allow("leaver", "orders")
	ofAll := allow("leaver", "*")
	ofInvoices := allow("leaver", "invoices")
	granted := allow("tester", "*")
	denied := deny("app", "*")
	lifted := deny("intern", "*")
	for name, c := range map[string]struct{ hidden, wroteItself bool }{
		"the first time": {}, "after an earlier failback": {wroteItself: true}, "the link may describe only orders": {hidden: true},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.createTopic("orders")
				w.createTopic("invoices")
				w.source.topics["orders"].state = takenOver()
				withACLs(granted, denied)(w)
				w.addACLs(ofOrders, ofAll, ofInvoices, lifted)
				w.link.Quotas = everyName()
				w.source.quotas = map[string]float64{"alice": 5, "new": 1}
				w.source.groupConfigs["workers"] = map[string]string{level: "read_committed"}
				w.set(metadata.ResourceGroup, "workers", level, "read_uncommitted")
				w.set(metadata.ResourceGroup, "workers", limit, "3")
				taken := map[string]string{
					plan.GroupConfig{Group: "workers", Key: level}.LedgerKey(): "read_uncommitted",
					plan.GroupConfig{Group: "workers", Key: limit}.LedgerKey(): "3",
				}
				for _, name := range []string{"alice", "gone"} {
					w.apply(&metarecord.ClientQuotaRecord{Entity: user(name).Parts(), Key: quotaKey, Value: 9})
					taken[plan.Quota{Entity: user(name), Key: quotaKey}.LedgerKey()] = "9"
				}
				w.source.chancery = true
				w.source.revoked = []report.Revoked{{
					SourceClusterID: "here", Taken: taken, ACLs: []string{mirror.ACLKey(ofOrders), mirror.ACLKey(ofAll), mirror.ACLKey(ofInvoices)},
				}}
				if c.hidden {
					w.source.revoked[0].OldestMirror = &standing().Topic
				} else {
					w.source.create("invoices").state = standing()
				}
				if c.wroteItself {
					taken[mirror.ACLKey(lifted)] = mirror.ACLCreated
					for key, value := range taken {
						w.set(metadata.ResourceMirror, mirror.CreatedResource("old"), key, value)
					}
				}
			}, func(w *world) {
				settings := func() []any {
					image := w.Image()
					quota := func(name string) float64 { return image.ClientQuota(user(name))[quotaKey] }
					return []any{quota("alice"), quota("new"), quota("gone"), image.Config(metadata.ResourceGroup, "workers")}
				}
				wantUnchanged := func(when string, acls ...acl.Binding) {
					t.Helper()
					w.want(when, settings(), []any{9, 0, 9, map[string]string{level: "read_uncommitted", limit: "3"}})
					w.wantACLs(acls...)
					listed := map[string]int{}
					for _, k := range w.report().Skipped {
						listed[k.Kind]++
						w.want(when+": advice to delete "+k.Name, strings.Contains(k.Reason, "delete it"), false)
					}
					got := []int{listed[report.SkippedQuota], listed[report.SkippedGroupConfig], listed[report.SkippedACL]}
					w.want(when+": the differences in quotas, configs and ACLs", got, []int{3, 2, len(acls) + 2})
				}
				reverse := func(topic string) {
					w.editState(topic, func(t *mirror.Topic) {
						*t = mirror.Topic{State: mirror.Mirroring, Link: "old", SourceID: plan.TopicID(w.source.topics[topic].id), BeganMs: time.Now().UnixMilli()}
					})
				}
				wantUnchanged("without a mirror", ofOrders, ofAll, ofInvoices, lifted)
				w.after(2*aConfigRound, func() { w.source.create("scratch") })
				wantUnchanged("with a mirror of the standby's own topic", ofOrders, ofAll, ofInvoices, lifted)
				w.after(time.Second, func() { reverse("orders") })
				wantUnchanged("with a reversed topic", ofAll, ofInvoices, lifted)

				w.after(aConfigRound, func() {
					w.source.revoked[0].OldestMirror = nil
					w.source.create("invoices").state = takenOver()
					reverse("invoices")
				})
				if c.wroteItself {
					w.want("after the swap", settings(), []any{5, 1, 0, map[string]string{level: "read_committed"}})
					w.wantACLs(granted, denied)
				} else {
					w.want("after the swap", settings(), []any{5, 1, 9, map[string]string{level: "read_committed", limit: "3"}})
					w.wantACLs(granted, denied, lifted)
				}
			})
		})
	}
}

func TestGroupConfigsFollowIntoATenant(t *testing.T) {
	const level, tags, limit = "share.isolation.level", "streams.rack.aware.assignment.tags", "share.delivery.count.limit"
	inWorld(t, func(w *world) {
		w.link.Prefix = prefix
		w.link.Groups.Exclude = []string{"private"}
		w.refused[limit] = true
		w.source.groupConfigs["workers"] = map[string]string{level: "read_committed", tags: "a, b", limit: "99"}
		for _, group := range []string{"private", "elsewhere", "_t7k3x9q-foreign"} {
			w.source.groupConfigs[group] = map[string]string{level: "read_committed"}
		}
		w.source.commit("elsewhere", "unselected", 1)
	}, func(w *world) {
		configs := func() any { return w.Image().Config(metadata.ResourceGroup, prefix+"workers") }
		w.want("the groups with configs", w.Image().ConfigResources(metadata.ResourceGroup), []string{prefix + "workers"})
		w.want("the configs", configs(), map[string]string{level: "read_committed", tags: "a, b"})
		w.wantSkipped(w.report().Skipped, "group-config workers "+limit, "polic")

		w.after(aConfigRound, func() {
			w.set(metadata.ResourceGroup, prefix+"workers", level, "read_uncommitted")
			w.source.groupConfigs["workers"] = map[string]string{level: "read_committed", tags: "c"}
		})
		w.wantSkipped(w.report().Skipped, "group-config workers "+level, "set to read_uncommitted here")
		w.want("the changed configs", configs(), map[string]string{level: "read_uncommitted", tags: "c"})
		w.after(aConfigRound, func() { clear(w.source.groupConfigs) })
		w.want("the configs that are left", configs(), map[string]string{level: "read_uncommitted"})
	})
}

func TestAnOldSourceIsNotAskedForGroupConfigs(t *testing.T) {
	inWorld(t, func(w *world) {
		w.source.before4 = true
		w.source.commit("app", "orders", 1)
	}, func(w *world) {
		w.after(aConfigRound-aRound, func() { clear(w.source.requests) })
		w.do(func() {
			w.want("the requests for configs, with the topic's", w.source.requests[kmsg.DescribeConfigs], 1)
		})
	})
}
