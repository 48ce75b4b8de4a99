package registry

import (
	"encoding/base64"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

func withRecoveryPoints(t *testing.T) map[string]string {
	key := filepath.Join(t.TempDir(), "key")
	must(t, os.WriteFile(key, []byte(base64.StdEncoding.EncodeToString([]byte(strings.Repeat("k", 32)))), 0o600))
	return map[string]string{
		"remote.log.storage.system.enable": "true", "recovery.points.enable": "true", "recovery.points.interval.ms": "1000",
		"recovery.points.key.file": key,
	}
}

func TestARestoreOfTheTopicNeedsAlterAndSkipsIDs(t *testing.T) {
	slots.Parallel(t)
	properties := withRecoveryPoints(t)
	properties["allow.everyone.if.no.acl.found"] = "true"
	properties["authorizer.class.name"] = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
	c := start(t, properties)
	c.register("s", "before")
	wait.Until(t, "a recovery point with the topic", func() error {
		if out := c.Shell().Run("chancery topics restore _schemas --as preview"); strings.Contains(out, "[exit status") {
			return errors.New(out)
		}
		return nil
	})
	c.Run("configs set topic _schemas deletion.protection.enable=false")
	c.Run("topics delete _schemas")

	const restore = "topics restore _schemas --execute"
	c.Run("acls add --principal ANONYMOUS --topic _schemas --operation create --operation read --operation describe-configs")
	c.shows("chancery "+restore, "needs Alter permission")
	c.Run("acls add --principal ANONYMOUS --topic _schemas --operation alter")
	c.Run(restore)
	c.await("GET /mode", "", "READWRITE")

	first := c.register("s", "after")
	second := c.register("s", "later")
	if first < 1_000_000 || second != first+1 {
		t.Errorf("got the ids %d and %d, want one skip of a million or more", first, second)
	}
}
