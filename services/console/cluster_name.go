package console

import (
	"cmp"
	"hash/crc32"
	"strings"
)

// hues is the number of the classes hue-N in console.css. The first is red.
const hues = 6

// ClusterName tells this cluster's pages from another's.
func (v *view) ClusterName() string { return cmp.Or(v.request.console.clusterName, v.request.Host) }

// ClusterHue follows from the name. Only production is red, so that it looks like no other cluster.
func (v *view) ClusterHue() uint32 {
	name := strings.ToLower(v.ClusterName())
	if strings.HasPrefix(name, "prod") {
		return 0
	}
	return 1 + crc32.ChecksumIEEE([]byte(name))%(hues-1)
}
