package rehearsal

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/s3"
)

// storeName is that of the bucket in values.yaml, and of the store's user.
const storeName = "rehearsal"

// throttleSpell is for how long a store that throttles refuses all requests.
const throttleSpell = 2 * time.Second

// store is MinIO behind a proxy that counts requests, and can answer them with 503.
type store struct {
	address   string
	proxy     *s3.Proxy
	sentBytes atomic.Int64
	refused   atomic.Int64
	// indexObjects counts their uploads.
	indexObjects atomic.Int64

	mu           sync.Mutex
	refusesUntil time.Time
	// allowance is how many bytes it accepts between two spells of throttling, of which it has got used; 0 means no limit.
	allowance, used int64
}

func startStore(t testing.TB, m machine) *store {
	dir := filepath.Join(m.data, "minio")
	testkit.Must(t, os.MkdirAll(filepath.Join(dir, "data", storeName), 0o755))
	address := testkit.FreeAddress(t)
	cmd := exec.Command("minio", "server", "--quiet", "--certs-dir", filepath.Join(dir, "certs"), "--address", address, filepath.Join(dir, "data"))
	cmd.Env = []string{"HOME=" + dir, "MINIO_ROOT_USER=" + storeName, "MINIO_ROOT_PASSWORD=" + password, "MINIO_BROWSER=off", "MINIO_UPDATE=off"}
	m.start(t, "minio", cmd, nil).awaitHealthy(t, "http://"+address+"/minio/health/cluster")
	s := &store{address: address, proxy: s3.NewProxy(t, "http://"+address)}
	s.proxy.Script(s.admit)
	return s
}

func (s *store) environment() []string {
	return []string{"STORE_ENDPOINT=" + s.proxy.Endpoint, "STORE_USER=" + storeName, "STORE_PASSWORD=" + password, "AWS_EC2_METADATA_DISABLED=true"}
}

func (s *store) admit(op string, r *http.Request) s3.Fault {
	size := max(r.ContentLength, 0)
	s.sentBytes.Add(size)
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Now().Before(s.refusesUntil) {
		s.refused.Add(1)
		return s3.Fault{Status: http.StatusServiceUnavailable, Code: "SlowDown"}
	}
	if op == "put" && strings.HasSuffix(r.URL.Path, ".idx") {
		s.indexObjects.Add(1)
	}
	s.used += size
	if s.allowance > 0 && s.used >= s.allowance {
		s.used = 0
		s.refusesUntil = time.Now().Add(throttleSpell)
	}
	return s3.Fault{}
}

// throttle refuses all requests for a time, and from then on for a spell after each allowance of bytes.
func (s *store) throttle(outage time.Duration, allowance int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refusesUntil = time.Now().Add(outage)
	s.allowance = allowance
	s.used = 0
}

func (s *store) String() string {
	count := s.proxy.Requests
	return fmt.Sprintf("%d requests (%d uploads, %d reads, %d listings, %d deletions; %d got 503), %d MiB sent",
		count(""), count("put")+count("upload_part"), count("get")+count("head"), count("list"), count("delete"), s.refused.Load(), s.sentBytes.Load()>>20)
}
