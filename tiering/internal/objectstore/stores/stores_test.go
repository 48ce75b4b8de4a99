package stores_test

import (
	"bytes"
	"io"
	"log/slog"
	"os"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/testkit/s3"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/stores"
	"chancery.example/chancery.git/tiering/internal/objectstore/storetest"
)

const prefix = "rsm.config."

func deps() segmentstore.Deps {
	return segmentstore.Deps{Logger: slog.New(slog.DiscardHandler)}
}

// open creates a manager of settings.
func open(t *testing.T, name string, settings map[string]string) objectstore.Manager {
	t.Helper()
	return openLogging(t, name, settings, io.Discard)
}

func openLogging(t *testing.T, name string, settings map[string]string, log io.Writer) objectstore.Manager {
	t.Helper()
	values := make(map[string]string)
	for key, value := range settings {
		values[prefix+key] = value
	}
	config, err := stores.Parse(values, prefix, "cluster")
	if err != nil {
		t.Fatal(err)
	}
	m, err := stores.Open(t.Context(), name, config, segmentstore.Deps{Logger: slog.New(slog.NewTextHandler(log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { m.Close() })
	return m
}

// Each store does what every store must do: with both clients, over HTTP and TLS, in one request and in parts, with and
// without the newer headers.
func TestContract(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name     string
		tls      bool
		settings map[string]string
	}{
		{"plain", false, nil},
		{"tls", true, nil},
		{"in parts", false, map[string]string{"put.max.bytes": "2097152", "part.size.bytes": "5242880", "prefix": "a/b"}},
		{"tls in parts", true, map[string]string{"put.max.bytes": "2097152", "part.size.bytes": "5242880"}},
		{"an old store", false, map[string]string{"put.max.bytes": "2097152", "part.size.bytes": "5242880", "checksum": "when_required", "if.none.match": "false"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			server := s3.Start(t, c.tls)
			for _, client := range []string{"s3", "minio"} {
				t.Run(client, func(t *testing.T) {
					bucket := "segments-" + client
					server.CreateBucket(t, bucket)
					settings := map[string]string{
						"bucket": bucket, "endpoint": server.Endpoint, "region": s3.Region, "access.key": s3.AccessKey, "secret.key": s3.SecretKey,
						"tls.ca.file": server.CAFile,
					}
					for key, value := range c.settings {
						settings[key] = value
					}
					storetest.Run(t, func(t *testing.T) objectstore.Manager { return open(t, client, settings) })
				})
			}
		})
	}
}

// The store in memory, which benchmarks use, is one too.
func TestSimulatedStore(t *testing.T) {
	t.Parallel()
	server := s3.NewSimulated(t, s3.Latency{})
	settings := map[string]string{
		"bucket": "bucket", "endpoint": server.Endpoint, "region": s3.Region, "access.key": "a", "secret.key": "b",
		"put.max.bytes": "2097152", "part.size.bytes": "5242880",
	}
	storetest.Run(t, func(t *testing.T) objectstore.Manager { return open(t, "s3", settings) })
}

func TestDir(t *testing.T) {
	m := open(t, "dir", map[string]string{"dir.path": t.TempDir()})
	s, d, log := storetest.Segment(uuid.Random(), 0, 100)
	storetest.Copy(t, m, s, d)
	if got := storetest.Read(t, m, s, 0, 100); !bytes.Equal(got, log) {
		t.Error("the bytes differ")
	}
}

func TestBadSettings(t *testing.T) {
	for _, c := range []struct{ name, value, message string }{
		{"buket", "x", "rsm.config.buket is not known"},
		{"part.size.bytes", "5242881", "whole MiB"},
		{"part.size.bytes", "1", "from 5242880"},
		{"request.concurrency", "many", "whole number"},
		{"checksum", "yes", "when_supported or when_required"},
		{"path.style", "maybe", "true or false"},
		{"sse", "DES", "one of AES256, aws:kms"},
		{"prefix", "/a", "prefix is \"/a\""},
		{"read.stall.timeout.ms", "0", "from 100"},
	} {
		_, err := stores.Parse(map[string]string{prefix + c.name: c.value}, prefix, "cluster")
		if err == nil || !strings.Contains(err.Error(), c.message) {
			t.Errorf("%s=%s: %v, want %q in it", c.name, c.value, err, c.message)
		}
	}
	for _, c := range []struct {
		store, message string
		settings       map[string]string
	}{
		{"tape", "expected one of dir, minio, s3", nil},
		{"dir", "rsm.config.dir.path is not set", nil},
		{"s3", "bucket is not set", nil},
		{"minio", "endpoint is not set", map[string]string{"bucket": "b"}},
		{"s3", "set both", map[string]string{"bucket": "b", "access.key": "a"}},
	} {
		values := make(map[string]string)
		for key, value := range c.settings {
			values[prefix+key] = value
		}
		config, err := stores.Parse(values, prefix, "cluster")
		if err == nil {
			_, err = stores.Open(t.Context(), c.store, config, deps())
		}
		if err == nil || !strings.Contains(err.Error(), c.message) {
			t.Errorf("%s %v: %v, want %q in it", c.store, c.settings, err, c.message)
		}
	}
}

func TestDefaultsAreValid(t *testing.T) {
	values := make(map[string]string)
	for _, s := range stores.Settings() {
		if s.Default != "" {
			values[prefix+s.Name] = s.Default
		}
	}
	if _, err := stores.Parse(values, prefix, "cluster"); err != nil {
		t.Errorf("the defaults: %v", err)
	}
}

func TestAnEmptyPathStyleFollowsTheEndpoint(t *testing.T) {
	config, err := stores.Parse(map[string]string{prefix + "endpoint": "http://store:9000", prefix + "path.style": ""}, prefix, "cluster")
	if err != nil || !config.S3.PathStyle {
		t.Errorf("got %+v and %v, want the bucket in the path", config, err)
	}
}

// docs/reference/object-stores.md has every setting with its default.
func TestSettingsAreInTheReadme(t *testing.T) {
	text, err := os.ReadFile("../../../../docs/reference/object-stores.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range stores.Settings() {
		initial := s.Default
		if initial == "" {
			initial = "empty"
		}
		if row := "| `" + s.Name + "` | " + initial + " | "; !strings.Contains(string(text), row) {
			t.Errorf("docs/reference/object-stores.md has no row that begins with %s", row)
		}
	}
}
