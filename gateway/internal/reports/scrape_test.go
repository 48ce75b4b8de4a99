package reports

import (
	"context"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/kafka/tenant"
)

func TestAThousandScrapingTenantsShareTheSurveys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Scrapes
		taken := 0
		s.surveys.take = func(context.Context) *survey { taken++; return new(survey) }
		const tenants, rounds, interval = 1000, 4, 15 * time.Second
		greedy := 0
		for i := range tenants * rounds {
			if s.countScrape("greedy") {
				greedy++
			}
			if !s.countScrape(tenant.Prefix(strconv.Itoa(i % tenants))) {
				t.Fatalf("scrape %d was refused", i)
			}
			s.surveys.recent(t.Context())
			time.Sleep(interval / tenants)
		}
		if taken != 6 || greedy < 60 || greedy > 91 {
			t.Errorf("got %d surveys and %d scrapes of a greedy tenant in a minute, want 6 and 60 to 91", taken, greedy)
		}
	})
}
