package etcdlog

import (
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	// After a damaged database has made etcd panic, its start waits for ever. A real process has exited by then.
	goleak.VerifyTestMain(m, goleak.IgnoreTopFunction("go.etcd.io/etcd/server/v3/storage.OpenBackend"))
}
