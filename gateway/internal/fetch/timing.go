package fetch

import (
	"time"

	"chancery.example/chancery.git/gateway/internal/load"
	"chancery.example/chancery.git/services/cluster/storage"
)

// noteRead tells the monitor how long a node has taken to deliver many records.
func (f *fetching) noteRead(node int32, began time.Time, res *storage.FetchResult) {
	bytes := 0
	for i := range res.Partitions {
		bytes += res.Partitions[i].Records.Len()
	}
	if bytes >= load.BulkBytes {
		f.h.Load.ReadFromNode(node, load.Call{Tenant: f.r.Conn.Tenant, Bytes: bytes, Began: began, Ended: f.h.Now()})
	}
}
