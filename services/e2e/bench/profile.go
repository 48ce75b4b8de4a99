package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
)

// profile starts to take a CPU profile of each Chancery process for the whole seconds of d. The result waits until they are saved, as
// dir/SHAPE/WORK/PROCESS-ROUND.pprof.
func (c *cluster) profile(ctx context.Context, dir, work string, round int, d time.Duration) (wait func() error) {
	var g errgroup.Group
	if dir == "" {
		return g.Wait
	}
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: c.adminTLS, DisableKeepAlives: true}, Timeout: d + time.Minute}
	scheme := "http"
	if c.adminTLS != nil {
		scheme = "https"
	}
	dir = filepath.Join(dir, c.name, strings.Trim(regexp.MustCompile(`\W+`).ReplaceAllString(work, "-"), "-"))
	for name, address := range c.admins {
		url := fmt.Sprintf("%s://%s/debug/pprof/profile?seconds=%d", scheme, address, max(1, int(d.Seconds())))
		g.Go(func() error {
			return download(ctx, client, url, filepath.Join(dir, fmt.Sprintf("%s-%d.pprof", name, round+1)))
		})
	}
	return g.Wait
}

func download(ctx context.Context, client *http.Client, url, file string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return err
	}
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return err
	}
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s: %s", url, resp.Status, body)
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	return os.WriteFile(file, body, 0o644)
}
