package tiering_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

func TestTopicsThatAreTieredByDefault(t *testing.T) {
	slots.Parallel(t)
	c := testkit.StartBalanced(t, testkit.PlaygroundOptions{Storage: 1, Tiering: 1, Properties: map[string]string{
		"remote.log.storage.system.enable": "true", "remote.log.storage.manager.class.name": "dir", "rsm.config.dir.path": t.TempDir(),
		"remote.log.manager.task.interval.ms": "200", "rlmm.config.remote.log.metadata.topic.num.partitions": "1",
	}})
	files := t.TempDir()
	for name, text := range map[string]string{
		"ours.yaml": "manages: {topics: [events, prices, clicks]}\n" +
			"topics:\n  events: {partitions: 1, configs: {retention.ms: 1h}}\n  prices: {configs: {cleanup.policy: compact}}\n",
		"strimzi.yaml": "apiVersion: kafka.strimzi.io/v1beta2\nkind: KafkaTopic\nmetadata: {name: clicks}\nspec: {partitions: 1}\n",
	} {
		testkit.Must(t, os.WriteFile(filepath.Join(files, name), []byte(text), 0o600))
	}
	c.Expect("chancery configs set cluster log.remote.storage.enable=true log.local.retention.ms=6h && echo done", "done")
	c.Expect("chancery apply --prune --execute -f "+files+" && chancery apply --prune --check -f "+files+" && echo same", "same\n")
	c.Expect("chancery tenants create acme log.local.retention.ms=1h && chancery tenants describe acme", " 1h\n")
	c.Expect("chancery topics describe events", "remote.storage.enable")
	c.Expect("chancery configs set topic clicks cleanup.policy=compact", "remote.log.delete.on.disable=true")

	c.Expect("chancery configs set cluster log.remote.storage.enable=false log.local.retention.ms=1 && echo done", "done")
	c.Expect("chancery produce events first && chancery produce clicks second && echo done", "done")
	wait.For(t, "the records to leave the disk", func() bool {
		return strings.Count(c.Shell.Run("chancery topics list"), " 0B+") == 2
	})
	c.Expect("chancery consume events", "first")
}
