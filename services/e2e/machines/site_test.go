//go:build machines && linux

package machines

import (
	"flag"
	"fmt"
	"path/filepath"
	"testing"

	"chancery.example/chancery.git/services/testkit/site"
)

var (
	tools       = flag.String("tools", "", "the folder of the Makefile's tools")
	thisPackage = flag.String("package", "", "the .deb of this tree")
	lastPackage = flag.String("last-package", "", "the .deb of the last release")
	seed        = flag.Uint64("seed", 0, "for the moments at which deploy is killed; 0 draws one")
)

const (
	balancerIP   = "10.0.0.10"
	balancerHost = "kafka.example.com"
	storeAddress = site.OperatorIP + ":9000"
	storeKey     = "segments-key"
)

// newSite has MinIO on the operator's machine.
func newSite(t *testing.T) *site.Site {
	s := site.New(t, site.Options{Dir: t.TempDir(), Package: *thisPackage, LastPackage: *lastPackage, Balancers: map[string]string{balancerHost: balancerIP}})
	s.Run("mkdir -p store/segments")
	minio, _ := filepath.Glob(filepath.Join(*tools, "minio-*/bin/minio"))
	s.Background("store", fmt.Sprintf("MINIO_ROOT_USER=%[1]s MINIO_ROOT_PASSWORD=%[1]s MINIO_BROWSER=off MINIO_UPDATE=off "+
		"exec %s server --quiet --certs-dir store-certs --address %s store", storeKey, minio[len(minio)-1], storeAddress))
	s.Await("curl -fs http://"+storeAddress+"/minio/health/cluster", "")
	return s
}
