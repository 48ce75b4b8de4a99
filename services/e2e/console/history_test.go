package console

import (
	"encoding/base64"
	"html"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit/slots"
)

// startWithHistory has recovery points, a tiered topic archive with a year of history, and a deleted topic drafts.
func startWithHistory(t *testing.T) *consoleServer {
	key := filepath.Join(t.TempDir(), "key")
	check(t, os.WriteFile(key, []byte(base64.StdEncoding.EncodeToString([]byte(sessionSecret))), 0o600))
	c := start(t, properties{
		"remote.log.storage.system.enable": "true", "rsm.config.prefix": "vault",
		"remote.log.manager.task.interval.ms": "200", "log.retention.check.interval.ms": "200", "log.initial.task.delay.ms": "0",
		"recovery.points.enable": "true", "recovery.points.key.file": key, "recovery.points.interval.ms": "1000",
	})
	v := visit(t, c.url, nil)
	v.post("/new-topic", "name", "archive", "partitions", "2", "retention.ms", "400d", "remote.storage.enable", "true", "local.retention.ms", "1s").
		want(200, "400 days tiered")
	c.Produce("archive", &kgo.Record{Value: []byte("old"), Timestamp: time.Now().AddDate(0, 0, -365)})
	c.topic("drafts", 1)
	v.await("/recovery?existing=on", "drafts")
	v.post("/topics/drafts/delete", "confirm", "drafts").want(200)
	v.await("/tiering", "365 days 400 days")
	return c
}

func TestTieringAndRecovery(t *testing.T) {
	slots.Parallel(t)
	c := startWithHistory(t)
	v := visit(t, c.url, nil)
	v.post("/new-topic", "name", "t", "retention.ms", "1d", "configs", "retention.ms=2d").want(400, "Remove one")
	v.get("/tiering").want(200, "/vault", "Tiered topics 1", "in 1 segment")
	v.get("/tiering/archive").want(200, "365 days 1")
	v.get("/tiering/drafts").want(404)
	v.awaitPlot("/tiering", "Traffic", func() {})

	v.get("/recovery").want(200, "The cluster can be restored to", "drafts", "!archive", "!chancery topics")
	v.get("/recovery/topic?name=drafts&id=other").want(404)
	for path, restored := range map[string]string{"/recovery": "drafts", "/recovery?existing=on&q=archive": "archive-restored"} {
		c.restoreAsShown(v, path)
		v.get("/topics/" + restored).want(200)
	}
	v.await("/recovery", "Deleted topics (0)")
	v.get("/recovery").want(200, "Existing topics (3)")
	wantText(t, c.Run("recovery list drafts"), "restored", "!deleted")
	wantText(t, c.Run("topics restore archive --as again"), "do not come back")
	v.get("/topics/archive/delete").want(200, "can be restored as it was at")
}

// restoreAsShown runs the command for the first topic on a page of Recovery, and returns the page that has the command.
func (c *consoleServer) restoreAsShown(v *visitor, path string) *response {
	link := regexp.MustCompile(`/recovery/topic[^"]*`).FindString(v.get(path).body)
	howTo := v.get(html.UnescapeString(link))
	c.Shell().MustRun(regexp.MustCompile(`<pre>(.*--execute.*)</pre>`).FindStringSubmatch(howTo.body)[1])
	// A time that the user copies into --at must select the same recovery point.
	at := regexp.MustCompile(`--at ([\d-]+)T([\d:.]+)Z`).FindStringSubmatch(howTo.body)
	return howTo.want(200, " to "+at[1]+" "+at[2]+" UTC", "do not come back")
}

func TestRestoringTheTopicOfADeletedTenant(t *testing.T) {
	slots.Parallel(t)
	c := startWithHistory(t)
	v := visit(t, c.url, nil)
	for _, name := range []string{"gone", "stays"} {
		visit(t, "http://"+c.Admin, nil).post("/tenants/" + name + "/create").want(200)
		v.post("/new-topic", "name", "@"+name+"/events").want(200)
	}
	c.topic("events-restored", 1)
	v.await("/recovery?existing=on&q=@stays/", "@stays/events")
	c.Run("topics delete @stays/events")
	c.Run("tenants delete gone --delete-topics")

	v.await("/recovery?q=events", "Deleted topics (2)")
	v.get("/recovery?q=@stays/").want(200, "@stays/events", "!tenant is deleted")
	name := regexp.MustCompile(`_t\w+-events`).FindString(v.get("/recovery").want(200, "Its tenant is deleted").text)
	c.restoreAsShown(v, "/recovery?q="+name).want(200, "tenant is deleted")
	v.get("/topics/events-restored-2").want(200)
}

func TestRetentionNeedsAUnit(t *testing.T) {
	slots.Parallel(t)
	v := visit(t, start(t).url, nil)
	for _, key := range []string{"retention.ms", "retention.bytes", "local.retention.ms"} {
		v.post("/new-topic", "name", "bare", key, " 7").want(400, "needs a unit", "Type a value such as")
	}
	v.post("/new-topic", "name", "forever", "retention.ms", "-1").want(200, "No time limit")
	v.post("/new-topic", "name", "words", "retention.ms", "180 days").want(200, "Retention 180 days")
	v.post("/new-topic", "name", "plain", "configs", "retention.ms=7s").want(200, "Retention 7 s")
}
