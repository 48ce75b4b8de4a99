package rehearsal

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"chancery.example/chancery.git/services/testkit"
)

// forbiddenTopic exists in every tenant, and no ACL covers it.
const forbiddenTopic = "payroll"

// checkIsolation demands that each tenant sees no topic of another, and that its application is refused what no ACL allows.
func (r *rehearsal) checkIsolation(t testing.TB) string {
	tenants := []tenant{r.shop, r.bank, r.media}
	for _, own := range tenants {
		topics := own.admin.topics(t)
		if !topics.Has(forbiddenTopic) {
			t.Fatalf("%s has the topics %v, want %s among them", own.name, topics.Names(), forbiddenTopic)
		}
		names := strings.Join(topics.Names(), " ")
		for _, other := range tenants {
			if other != own && strings.Contains(names, other.name+".") {
				t.Fatalf("%s sees topics of %s: %s", own.name, other.name, names)
			}
		}
		own.app.wantRefusal(t)
	}
	return fmt.Sprintf("%d tenants", len(tenants))
}

func (l login) topics(t testing.TB) (topics kadm.TopicDetails) {
	admin := kadm.NewClient(l.client(t))
	defer admin.Close()
	await(t, "the topics of "+l.user, func() (err error) {
		topics, err = admin.ListTopics(t.Context())
		return err
	})
	return topics
}

func (l login) wantRefusal(t testing.TB) {
	admin := kadm.NewClient(l.client(t))
	defer admin.Close()
	if _, err := admin.DeleteTopic(t.Context(), forbiddenTopic); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Fatalf("%s deletes %s with the error %v, want it refused", l.user, forbiddenTopic, err)
	}
}

// checkPorts looks at the listener of the tenants.
func (r *onChart) checkPorts(t testing.TB) string {
	admin := kadm.NewClient(r.shop.admin.client(t))
	defer admin.Close()
	brokers, err := admin.ListBrokers(t.Context())
	testkit.Must(t, err)
	first := r.cluster.firstBrokerPort(t, haproxyHost, "EXTERNAL")
	for _, b := range brokers {
		if want := int32(first) + b.NodeID; b.Port != want {
			t.Fatalf("broker %d has port %d, want %d", b.NodeID, b.Port, want)
		}
	}
	return fmt.Sprintf("%d brokers", len(brokers))
}
