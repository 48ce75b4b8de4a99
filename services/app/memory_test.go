package app

import (
	"testing"

	"chancery.example/chancery.git/services/cluster/config"
)

func TestBuffersFitTheMemoryLimit(t *testing.T) {
	const queue, cache, tiered = "queued.max.request.bytes", "rsm.config.cache.memory.bytes", "remote.log.storage.system.enable=true"
	for _, c := range []struct {
		target         Target
		limitMiB       uint64
		set, key, want string
	}{
		{Gateway, 0, tiered, queue, ""},
		{Gateway, 2048, tiered, queue, ""},
		{Gateway, 16384, tiered, queue, "2147483648"},
		{Storaged, 512, tiered, "grpc.append.memory.bytes", "67108864"},
		{Storaged, 512, tiered, "grpc.window.bytes", "8388608"},
		{Storaged, 4096, tiered, "grpc.append.memory.bytes", ""},
		{Storaged, 32768, tiered, "grpc.append.memory.bytes", "1073741824"},
		{Gateway, 512, tiered, queue, "134217728"},
		{Gateway, 128, tiered, queue, "104857600"},
		{Gateway, 512, queue + "=999999999", queue, "999999999"},
		{Tiering, 256, tiered, cache, "67108864"},
		{Mirroring, 256, "node.id=1", "mirroring.memory.bytes", "67108864"},
		{All, 256, "node.id=1", cache, ""},
	} {
		s, err := config.Load("", []string{c.set})
		if err != nil {
			t.Fatal(err)
		}
		FitMemory(c.target, s, c.limitMiB<<20)
		if got, _ := s.Get(c.key); got != c.want || s.Check() != nil {
			t.Errorf("%+v: got %q and the error %v", c, got, s.Check())
		}
	}
}
