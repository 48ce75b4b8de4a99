package lifetime

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
)

// In a life with a tenant, a second one reads all of its topics. The shares then stay through the later faults and restores.
const (
	readingTenant   = "globex"
	readersListener = "READERS"
)

// addReadersListener takes effect at the gateway's next start.
func (s *site) addReadersListener(gateway testkit.Process, address string) {
	text, err := os.ReadFile(filepath.Join(s.Dir(), gateway.Name, "gateway.properties"))
	s.l.must("read the settings of "+gateway.Name, err)
	for key, more := range map[string]string{
		"listeners":                      readersListener + "://" + address,
		"listener.security.protocol.map": readersListener + ":PLAINTEXT",
		"tenant.listener.names":          readersListener,
	} {
		value := regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(key) + `=(.*)`).FindSubmatch(text)[1]
		s.SetProperty(gateway, key, fmt.Sprintf("%s,%s", value, more))
	}
}

func (s *site) createReadingTenant() {
	s.mustRun("tenants", "create", readingTenant, "listeners="+readersListener, "super.users=User:ANONYMOUS")
}

func (s *site) connectReader(address string) {
	client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.DisableClientMetrics())
	s.l.must("create a client", err)
	s.l.t.Cleanup(client.Close)
	s.gateways[readersListener] = client
}

// checkSharedTopics wants the reader to get what the owner would.
func (l *life) checkSharedTopics(s *site) {
	if !l.has(inTenant) {
		return
	}
	for _, t := range l.allTopics() {
		if l.has(wholeTenants) && s == l.standby {
			s.awaitShare(t)
		} else {
			s.mustRun("tenants", "share", "@"+tenant+"/"+t.name, "--with", readingTenant)
		}
		id := s.describe(t).TopicID
		for number, p := range t.partitions {
			read := scan{s, readersListener, t, id, int32(number), kgo.ReadCommitted(), p.stableEnd()}.read()
			t.allowRemovals()
			if wrong := p.judge(read, l.viewpoint(s, t), l.excuses); wrong != nil {
				l.fail(wrong.rule, "%s-%d as a shared topic in %s: %s", t.name, number, s.name, wrong.detail)
			}
		}
	}
}
