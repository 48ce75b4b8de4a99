package app

import (
	"strconv"

	"chancery.example/chancery.git/services/cluster/config"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// FitMemory lowers the defaults of the large buffers where they would not fit into a memory limit, and raises those of the data path
// under a large one. A limit of 0 means none.
func FitMemory(t Target, s *config.Settings, limitBytes uint64) {
	const mib = 1 << 20
	node := s.Node()
	fit := func(key string, part, least, usual int64) {
		if share := int64(min(limitBytes, 1<<62)) / part; limitBytes > 0 && share < usual {
			s.SetDefault(key, strconv.FormatInt(max(share, least), 10), "the cgroup's memory limit")
		}
	}
	grow := func(key string, part, usual int64) {
		if share := int64(min(limitBytes, 1<<40)) / part; share > usual {
			s.SetDefault(key, strconv.FormatInt(share, 10), "the cgroup's memory limit")
		}
	}
	if t == Storaged {
		// Most of a node's memory is for the page cache.
		fit("grpc.append.memory.bytes", 8, 16*mib, 256*mib)
		grow("grpc.append.memory.bytes", 32, 256*mib)
		fit("grpc.window.bytes", 64, mib, 16*mib)
	}
	if t == Gateway {
		grow("queued.max.request.bytes", 8, max(512*mib, int64(configdef.SocketRequestMaxBytes.Of(node))))
	}
	if t == Gateway || t == All {
		// Unsent responses may take as much again.
		fit("queued.max.request.bytes", 4, int64(configdef.SocketRequestMaxBytes.Of(node)), 512*mib)
	}
	if t == Mirroring || t == All {
		fit("mirroring.memory.bytes", 4, 16*mib, 256*mib)
	}
	if (t == Tiering || t == All) && configdef.RemoteLogStorageSystemEnable.Of(node) {
		prefix := configdef.RemoteLogStorageManagerImplPrefix.Of(node)
		fit(prefix+"cache.memory.bytes", 4, 8*mib, 256*mib)
		fit(prefix+"cache.index.bytes", 16, mib, 64*mib)
		fit("remote.log.metadata.index.cache.bytes", 8, mib, 128*mib)
		fit("relay.memory.bytes", 4, 16*mib, 256*mib)
	}
}
