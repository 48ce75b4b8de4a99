package s3

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"chancery.example/chancery.git/services/testkit/need"
	"chancery.example/chancery.git/services/testkit/ports"
	"chancery.example/chancery.git/services/testkit/wait"
)

// scratchBucket is the bucket of the stores that External starts.
const scratchBucket = "scratch"

// External returns the settings, without rsm.config., of the store in CHANCERY_TEST_STORE; nil if that is not set. It either lists them
// as KEY=VALUE, or is one of garage, seaweedfs and ceph, which is then started from the PATH for the test.
func External(t testing.TB) map[string]string {
	t.Helper()
	given := os.Getenv("CHANCERY_TEST_STORE")
	switch given {
	case "":
		return nil
	case "garage":
		return Garage{}.Start(t)
	case "seaweedfs":
		return startSeaweedFS(t)
	case "ceph":
		return startCeph(t)
	}
	settings := map[string]string{"region": Region}
	for pair := range strings.FieldsSeq(given) {
		key, value, _ := strings.Cut(pair, "=")
		settings[key] = value
	}
	if settings["endpoint"] == "" {
		t.Fatalf("CHANCERY_TEST_STORE is %q, want garage, seaweedfs, ceph, or settings with endpoint=URL", given)
	}
	return settings
}

// machine runs the programs of one store, in a directory and on a run of ports.
type machine struct {
	t    testing.TB
	dir  string
	host string
	port int
	env  []string
}

func newMachine(t testing.TB, program string, portCount int) *machine {
	t.Helper()
	_, err := exec.LookPath(program)
	need.Met(t, program, err)
	port, err := ports.FreeRun(portCount)
	if err != nil {
		t.Fatal(err)
	}
	// The name of a test's own directory can be too long for a socket.
	dir, err := os.MkdirTemp("", program) //nolint:usetesting // See above.
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return &machine{t: t, dir: dir, host: "127.0.0.1", port: port, env: []string{"HOME=" + dir, "PATH=" + os.Getenv("PATH")}}
}

func (m *machine) address(nth int) string { return fmt.Sprintf("%s:%d", m.host, m.port+nth) }

func (m *machine) write(name, text string) string {
	m.t.Helper()
	path := filepath.Join(m.dir, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		m.t.Fatal(err)
	}
	return path
}

// command takes a line whose words have no spaces.
func (m *machine) command(format string, args ...any) *exec.Cmd {
	words := strings.Fields(fmt.Sprintf(format, args...))
	cmd := exec.CommandContext(m.t.Context(), words[0], words[1:]...)
	cmd.Dir = m.dir
	cmd.Env = m.env
	return cmd
}

func (m *machine) do(format string, args ...any) string {
	m.t.Helper()
	cmd := m.command(format, args...)
	var log strings.Builder
	cmd.Stderr = &log
	out, err := cmd.Output()
	if err != nil {
		m.t.Fatalf("%s: %v: %s%s", cmd, err, out, &log)
	}
	return strings.TrimSpace(string(out))
}

// settings are those of the bucket on the first port.
func (m *machine) settings(accessKey, secretKey string) map[string]string {
	return map[string]string{
		"endpoint": "http://" + m.address(0), "bucket": scratchBucket, "region": Region, "access.key": accessKey, "secret.key": secretKey,
	}
}

// createBucket returns when the bucket takes objects, with the client of its owner.
func (m *machine) createBucket(accessKey, secretKey string) *minio.Client {
	m.t.Helper()
	client, err := minio.New(m.address(0), &minio.Options{Creds: credentials.NewStaticV4(accessKey, secretKey, ""), Region: Region})
	if err != nil {
		m.t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(m.t.Context(), startTime)
	defer cancel()
	wait.Within(ctx, m.t, "the bucket to take an object", func() (bool, error) {
		_ = client.MakeBucket(ctx, scratchBucket, minio.MakeBucketOptions{}) // It may exist, and the upload tells.
		// SeaweedFS takes its first object at once, and holds the next ones while it creates volumes.
		for range 3 {
			if _, err := client.PutObject(ctx, scratchBucket, "ready", strings.NewReader("ready"), 5, minio.PutObjectOptions{}); err != nil {
				return false, err
			}
		}
		return true, nil
	})
	return client
}

// startTime is how long a store may take to start.
const startTime = 2 * time.Minute

// Garage is one node of that store.
type Garage struct {
	// Host is its IP address, if that is not 127.0.0.1.
	Host string
	// QuotaBytes is the bucket's, unless it is 0.
	QuotaBytes int64
}

// Start returns settings as External does.
func (g Garage) Start(t testing.TB) map[string]string {
	t.Helper()
	m := newMachine(t, "garage", 2)
	m.host = cmp.Or(g.Host, m.host)
	secret := strings.Repeat("ab", 32)
	accessKey := "GK" + secret[:24]
	m.env = append(m.env, "RUST_LOG=warn", "GARAGE_CONFIG_FILE="+m.write("garage.toml", fmt.Sprintf(`
replication_factor = 1
metadata_dir = "metadata"
data_dir = "blocks"
rpc_secret = %q
rpc_bind_addr = %[2]q
rpc_public_addr = %[2]q
s3_api = { api_bind_addr = %q, s3_region = %q }
`, secret, m.address(1), m.address(0), Region)))
	run(t, m.command("garage server"), m.address(0))
	wait.Until(t, "Garage to take commands", func() error { return m.command("garage status").Run() })
	node, _, _ := strings.Cut(m.do("garage node id --quiet"), "@")
	m.do("garage layout assign --zone here --capacity 5G %s", node)
	m.do("garage layout apply --version 1")
	m.do("garage bucket create %s", scratchBucket)
	m.do("garage key import --yes %s %s", accessKey, secret)
	m.do("garage bucket allow --key %s --read --write %s", accessKey, scratchBucket)
	if g.QuotaBytes > 0 {
		m.do("garage bucket set-quotas --max-size %d %s", g.QuotaBytes, scratchBucket)
	}
	return m.settings(accessKey, secret)
}

func startSeaweedFS(t testing.TB) map[string]string {
	t.Helper()
	servers := []string{"s3", "master", "volume", "filer"}
	m := newMachine(t, "weed", 2*len(servers))
	users := m.write("users.json", fmt.Sprintf(
		`{"identities": [{"name": "test", "actions": ["Admin"], "credentials": [{"accessKey": %q, "secretKey": %q}]}]}`, AccessKey, SecretKey))
	var listeners string
	for i, server := range servers {
		listeners += fmt.Sprintf(" -%[1]s.port=%[2]d -%[1]s.port.grpc=%[3]d", server, m.port+2*i, m.port+2*i+1)
	}
	run(t, m.command("weed server -dir=%s -ip=127.0.0.1 -ip.bind=127.0.0.1 -master.telemetry=false -master.volumeSizeLimitMB=256 -volume.max=32 "+
		"-volume.minFreeSpace=100MiB -filer.localSocket=filer.sock -s3 -s3.localSocket=s3.sock -s3.port.iceberg=0 -s3.config=%s %s",
		m.dir, users, listeners), m.address(0))
	m.createBucket(AccessKey, SecretKey)
	return m.settings(AccessKey, SecretKey)
}

// manualsPolicy grants what docs/reference/object-stores.md asks for, and nothing else.
const manualsPolicy = `{"Version": "2012-10-17", "Statement": [
	{"Effect": "Allow", "Principal": {"AWS": ["arn:aws:iam:::user/tiering"]}, "Resource": ["arn:aws:s3:::scratch/*"],
		"Action": ["s3:GetObject", "s3:PutObject", "s3:DeleteObject", "s3:AbortMultipartUpload"]},
	{"Effect": "Allow", "Principal": {"AWS": ["arn:aws:iam:::user/tiering"]}, "Resource": ["arn:aws:s3:::scratch"],
		"Action": ["s3:ListBucket", "s3:ListBucketMultipartUploads"]}]}`

// startCeph starts a monitor, an OSD in memory and a gateway. The settings are of a user who does not own the bucket.
func startCeph(t testing.TB) map[string]string {
	t.Helper()
	const portCount, id = 24, "0c9e3d52-7b1a-4c55-9d0e-6f2a8b4c1e77"
	m := newMachine(t, "radosgw", portCount)
	monitor := "v2:" + m.address(1)
	lines := []string{
		"[global]", "fsid=" + id, "mon_host=" + monitor, "public_addr=127.0.0.1", "cluster_addr=127.0.0.1", "ms_bind_msgr1=false",
		fmt.Sprint("ms_bind_port_min=", m.port+2), fmt.Sprint("ms_bind_port_max=", m.port+portCount-1),
		"auth_client_required=none", "auth_cluster_required=none", "auth_service_required=none", "ms_mon_client_mode=crc",
		"admin_socket=", "log_file=", "mon_cluster_log_to_file=false", "mon_data_avail_crit=0",
		"osd_objectstore=memstore", fmt.Sprint("memstore_device_bytes=", 2<<30), "osd_class_load_list=*", "osd_class_default_list=*",
		"osd_crush_chooseleaf_type=0", "osd_pool_default_size=1", "osd_pool_default_pg_num=1", "osd_pool_default_pgp_num=1",
		"osd_pool_default_pg_autoscale_mode=off", "rgw_thread_pool_size=32", "rgw_frontends=beast endpoint=" + m.address(0),
	}
	for _, setting := range []string{"run_dir", "crash_dir", "mon_data", "osd_data", "rgw_data"} {
		dir := filepath.Join(m.dir, setting)
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		lines = append(lines, setting+"="+dir)
	}
	m.env = append(m.env, "CEPH_CONF="+m.write("ceph.conf", strings.Join(lines, "\n")+"\n"))
	m.do("monmaptool monitors --create --fsid %s --addv only [%s]", id, monitor)
	m.do("ceph-mon --id only --mkfs --monmap monitors")
	run(t, m.command("ceph-mon --id only --foreground --public-addr %s", monitor), m.address(1))
	osd := m.do("ceph osd create")
	m.do("ceph-osd --id %s --mkfs", osd)
	run(t, m.command("ceph-osd --id %s --foreground", osd), m.address(2))
	for _, user := range []string{"owner", "tiering"} {
		m.do("radosgw-admin user create --uid %[1]s --display-name %[1]s --access-key %[1]s --secret-key %s", user, SecretKey)
	}
	run(t, m.command("radosgw --name client.gateway --foreground"), m.address(0))
	if err := m.createBucket("owner", SecretKey).SetBucketPolicy(t.Context(), scratchBucket, manualsPolicy); err != nil {
		t.Fatal(err)
	}
	return m.settings("tiering", SecretKey)
}
