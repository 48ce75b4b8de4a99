package main

import (
	"context"
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"golang.org/x/sync/errgroup"

	"chancery.example/chancery.git/services/testkit/ports"
	"chancery.example/chancery.git/services/testkit/s3"
)

const (
	tieredReadWork = "one partition from MinIO, 30 ms away"
	plainGetsWork  = "plain GETs from MinIO, 16 of 4 MiB at a time"
	localReadWork  = "one partition from a node, for comparison with MinIO"

	minioDelay = 30 * time.Millisecond
	localTopic = "bench-local"
)

// startMinIO returns the endpoint of a proxy that delays each request.
func (c *deployment) startMinIO(ctx context.Context, binary string) (endpoint string, _ error) {
	port, err := ports.FreeRun(1)
	if err != nil {
		return "", err
	}
	address := hostPort(loopback, port)
	dir := c.dir + "-minio"
	if err := os.MkdirAll(filepath.Join(dir, "data", storeName), 0o755); err != nil {
		return "", err
	}
	server := exec.CommandContext(ctx, binary, "server", "--quiet", "--address", address, filepath.Join(dir, "data"))
	server.Env = []string{"HOME=" + dir, "MINIO_ROOT_USER=" + storeName, "MINIO_ROOT_PASSWORD=" + storeName, "MINIO_BROWSER=off", "MINIO_UPDATE=off"}
	if err := c.spawn(server); err != nil {
		return "", err
	}

	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address})
	forward.Transport = &http.Transport{MaxIdleConnsPerHost: 64, DisableCompression: true}
	forward.ErrorLog = log.New(io.Discard, "", 0)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		time.Sleep(minioDelay)
		forward.ServeHTTP(w, r)
	}))
	c.cleanUps = append(c.cleanUps, proxy.Close)

	c.store, err = minio.NewCore(proxy.Listener.Addr().String(), &minio.Options{Creds: credentials.NewStaticV4(storeName, storeName, ""), Region: s3.Region})
	if err != nil {
		return "", err
	}
	return proxy.URL, await(ctx, "MinIO", func(ctx context.Context) error {
		_, err := c.store.BucketExists(ctx, storeName)
		return err
	})
}

// minioWorks compare a consumer of a tiered partition with the two things that bound it.
func minioWorks() []work {
	consume := func(topic string) load { return fetchLoad{topic: topic, connections: 1, partitionsPerRequest: 1}.run }
	return []work{
		{name: tieredReadWork, prepare: prepareHistory, run: consume(coldTopic)},
		{name: plainGetsWork, prepare: prepareHistory, run: getSegments},
		{name: localReadWork, prepare: prepareLocal, run: consume(localTopic)},
	}
}

func prepareLocal(ctx context.Context, to target) error {
	fill := clientLoad{topic: localTopic, recordBytes: coldRecordBytes}.on(to)
	fill.MaxBytes = coldBytes
	return createFilled(ctx, to, fill, nil)
}

// getSegments reads the history's objects again and again.
func getSegments(ctx context.Context, to target, t *tally) error {
	const (
		atOnce     = 16
		rangeBytes = 4 << 20
	)
	type part struct {
		key     string
		options minio.GetObjectOptions
	}
	var parts []part
	for o := range to.store.Client.ListObjects(ctx, storeName, minio.ListObjectsOptions{Recursive: true}) {
		if o.Err != nil {
			return o.Err
		}
		for from := int64(0); from+rangeBytes <= o.Size; from += rangeBytes {
			p := part{key: o.Key}
			if err := p.options.SetRange(from, from+rangeBytes-1); err != nil {
				return err
			}
			parts = append(parts, p)
		}
	}
	if len(parts) == 0 {
		return errors.New("the store has no segments")
	}

	var next atomic.Int64
	readers, reading := errgroup.WithContext(ctx)
	for range atOnce {
		readers.Go(func() error {
			buffer := make([]byte, rangeBytes)
			for {
				p := parts[int(next.Add(1))%len(parts)]
				began := time.Now()
				body, _, _, err := to.store.GetObject(reading, storeName, p.key, p.options)
				if err != nil {
					return err
				}
				_, err = io.ReadFull(body, buffer)
				body.Close()
				if err != nil {
					return err
				}
				t.record(rangeBytes, time.Since(began))
			}
		})
	}
	return ended(ctx, readers.Wait())
}
