package console

import (
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit/slots"
)

var scale = flag.Int("scale", 250, "the number of topics, groups and tenants in the tests TestMany..., which log the time of each page")

func TestManyTopicsAndGroups(t *testing.T) {
	slots.Parallel(t)
	c := start(t)
	var names []string
	var records []*kgo.Record
	for i := range *scale {
		names = append(names, fmt.Sprintf("n%05d", i))
		records = append(records, &kgo.Record{Topic: names[i], Value: []byte("x")})
	}
	for some := range slices.Chunk(names, 250) {
		created, err := c.AdminClient.CreateTopics(t.Context(), 1, 1, nil, some...)
		check(t, err)
		check(t, created.Error())
	}
	records = append(records, &kgo.Record{Topic: "n00249"})
	check(t, c.Client.ProduceSync(t.Context(), records...).FirstErr())
	for _, name := range names {
		c.Commit(name, name, 0)
	}
	v := visit(t, c.url, nil)
	for _, path := range slices.Concat(sections, []string{"/topics?sort=-size", "/topics?sort=-records", "/topics/n00007", "/topics/n00007/records", "/groups/n00007", "/jump?name=n00007"}) {
		began := time.Now()
		size := len(v.get(path).want(200).body)
		t.Logf("%-24s %4d ms %4d KB", path, time.Since(began).Milliseconds(), size/1000)
	}
	v.get("/topics").want(200, "n00199", "!n00200")
	v.get("/topics?page=2").want(200, "n00200", "!n00199")
	v.get("/topics?sort=-records").want(200, "Bar n00249")
	v.get("/topics?sort=-size").want(200, "Bar n00249")
	v.get("/").want(200, "Behind Bar n0")
	v.get("/groups?sort=-lag").want(200, "Bar n00249")
	v.get("/groups?q=N00231&page=99").want(200, "n00231", "!n00230")
}
