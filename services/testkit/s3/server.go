// Package s3 starts object stores for tests: versitygw, a real S3 server over a directory, behind a proxy that makes faults
// (Proxy), a store in memory with the speed of a far one (Simulated), and Garage, SeaweedFS and Ceph (External).
//
// It owns those processes and servers, which end with the test. It must never know what is stored.
package s3

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"chancery.example/chancery.git/services/testkit/need"
	"chancery.example/chancery.git/services/testkit/pki"
	"chancery.example/chancery.git/services/testkit/ports"
	"chancery.example/chancery.git/services/testkit/wait"
)

// versitygwVersion is the one that the Makefile installs, too.
const versitygwVersion = "v1.8.0"

// The account of the servers.
const (
	AccessKey = "testkey"
	SecretKey = "testsecret123"
	Region    = "us-east-1"
)

// Server is a running S3 server.
type Server struct {
	// Endpoint is its URL.
	Endpoint string
	// CAFile has the issuer of its certificate; empty without TLS.
	CAFile string
	// Root is the directory with a folder for each bucket and in it a file for each object.
	Root string
}

// installOnce installs the server at most once in a test process.
var installOnce = sync.OnceValues(install)

// install finds versitygw in the module's .bin, where the Makefile puts it, or has the Makefile do so.
func install() (string, error) {
	out, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		return "", fmt.Errorf("find the module: %w", err)
	}
	root := filepath.Dir(strings.TrimSpace(string(out)))
	name := filepath.Join(root, ".bin", "versitygw-"+versitygwVersion)
	if _, err := os.Stat(name); err == nil {
		return name, nil
	}
	if out, err := exec.Command("make", "-C", root, "s3-server").CombinedOutput(); err != nil {
		return "", fmt.Errorf("make s3-server: %w\n%s", err, out)
	}
	return name, nil
}

// Start starts versitygw over an empty directory. Outside CI the test is skipped when that cannot be installed.
func Start(t testing.TB, withTLS bool) *Server {
	t.Helper()
	binary := Program(t)
	s := &Server{Root: t.TempDir()}
	args := []string{"--access", AccessKey, "--secret", SecretKey, "--region", Region, "--keep-alive", "--quiet"}
	scheme := "http://"
	if withTLS {
		scheme = "https://"
		ca := pki.New(t)
		identity := ca.Issue("s3 for tests")
		s.CAFile = ca.File
		args = append(args, "--cert", identity.File, "--key", identity.File)
	}
	addresses, err := ports.FreeAddresses(1)
	if err != nil {
		t.Fatal(err)
	}
	s.Endpoint = scheme + addresses[0]
	run(t, exec.Command(binary, append(args, "--port", addresses[0], "posix", s.Root)...), addresses[0])
	return s
}

// Program returns the path of versitygw.
func Program(t testing.TB) string {
	t.Helper()
	binary, err := installOnce()
	need.Met(t, "an S3 server", err)
	return binary
}

// run starts the process, which ends with the test, and waits until it listens.
func run(t testing.TB, cmd *exec.Cmd, address string) {
	t.Helper()
	var log bytes.Buffer
	cmd.Stdout = &log
	cmd.Stderr = &log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	listens := false
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // It may have ended by itself.
		if exit := cmd.Wait(); !listens {
			t.Logf("%s ended with %v: %s", cmd.Path, exit, &log)
		}
	})
	ctx, cancel := context.WithTimeout(t.Context(), startTime)
	defer cancel()
	wait.Within(ctx, t, cmd.Path+" to listen", func() (bool, error) {
		c, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		listens = err == nil
		if listens {
			c.Close()
		}
		return listens, err
	})
}

// CreateBucket creates a bucket, as an administrator would with a directory.
func (s *Server) CreateBucket(t testing.TB, bucket string) {
	t.Helper()
	if err := os.Mkdir(filepath.Join(s.Root, bucket), 0o755); err != nil {
		t.Fatal(err)
	}
}

// File is the file of an object.
func (s *Server) File(bucket, key string) string {
	return filepath.Join(s.Root, bucket, filepath.FromSlash(key))
}
