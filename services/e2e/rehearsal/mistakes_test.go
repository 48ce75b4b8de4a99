package rehearsal

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/testkit"
)

// mistakes come after the calm, in which a cluster from before 0.9 stores its settings.
func mistakes() []event {
	return []event{
		{name: "vanish", title: "objects are deleted before local retention", run: (*onChart).deleteObjects},
		{name: "share", title: shareStep, run: (*onChart).shareTopic},
		{name: "example", title: "processes join with the packaged example files", run: (*onChart).joinFromExamples},
		{name: "clock", title: "a tiering instance joins with a clock that is a month ahead", run: (*onChart).joinWithWrongClock},
		{name: "suspend", title: "a tenant that has not paid is suspended and resumed, with exact results", run: (*onChart).suspendTenant},
	}
}

// addOddPod starts a pod that differs from the others of its service.
func (c *kubernetes) addOddPod(t testing.TB, service string, change func(*workload)) pod {
	usual := c.release[service]
	defer func() { c.release[service] = usual }()
	odd := usual
	change(&odd)
	c.release[service] = odd
	return c.addPod(t, service)
}

// awaitDiagnosis waits until diagnose has, or lacks, a finding whose name begins with a text.
func (r *onChart) awaitDiagnosis(t testing.TB, check string, want bool) {
	await(t, "the findings about "+check, func() error {
		out, err := r.operator.command(t.Context(), t, "diagnose -o json").Output()
		if !strings.Contains(string(out), `"findings"`) || strings.Contains(string(out), `"check": "`+check) != want {
			return errors.Join(err, fmt.Errorf("diagnose says %s", out))
		}
		return nil
	})
}

func (r *onChart) joinFromExamples(t testing.TB) {
	r.awaitDiagnosis(t, "setting", false)
	var added []pod
	for _, service := range []string{gateway, "coordinatord", "tiering"} {
		added = append(added, r.cluster.addOddPod(t, service, func(w *workload) { w.properties = testkit.ExampleFile(t, service, w.properties) }))
	}
	defer together(t, added, r.cluster.stopPod)

	client := r.shop.app.at(r.cluster.address(t, added[0].String(), tenantPort)).client(t)
	defer client.Close()
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: new(forbiddenTopic)}}
	resp, err := req.RequestWith(t.Context(), client.SeedBrokers()[0])
	testkit.Must(t, err)
	if err := kerr.ErrorForCode(resp.Topics[0].ErrorCode); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Fatalf("a topic without an ACL, at the added gateway: got %v, want a denial", err)
	}
	r.awaitPoint(t, chosenScale().patience, time.Now())
}

// joinWithWrongClock endangers the archive, which has the default retention of a week.
func (r *onChart) joinWithWrongClock(t testing.TB) {
	if !testkit.CanShiftClocks {
		t.Fatal("a clock can be shifted only on amd64; add WITHOUT=clock")
	}
	ahead := testkit.WrongClock{Ahead: 30 * 24 * time.Hour} // The certificates are still valid then.
	added := r.cluster.addOddPod(t, "tiering", func(w *workload) { w.binary = testkit.WithWrongClock(t, w.binary, ahead) })
	defer r.cluster.stopPod(t, added)
	r.awaitDiagnosis(t, "clock", true)
	r.awaitPoint(t, chosenScale().patience, time.Now())
}
