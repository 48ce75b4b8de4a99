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

// profile starts to take a profile of each Chancery process for the whole seconds of the measured time. The result waits until they are
// saved, as SHAPE/WORK/PROCESS-ROUND.pprof.
func (c *deployment) profile(ctx context.Context, o options, work string, round int) (wait func() error) {
	var g errgroup.Group
	if o.profileDir == "" {
		return g.Wait
	}
	dir := filepath.Join(o.profileDir, c.name, strings.Trim(regexp.MustCompile(`\W+`).ReplaceAllString(work, "-"), "-"))
	path := fmt.Sprintf("/debug/pprof/%s?seconds=%d", o.profileKind, max(1, int(o.measureTime.Seconds())))
	for name, address := range c.admins {
		g.Go(func() error {
			body, err := c.getAdmin(ctx, address+path, o.measureTime+time.Minute)
			if err != nil {
				return err
			}
			if err := os.MkdirAll(dir, 0o755); err != nil {
				return err
			}
			return os.WriteFile(filepath.Join(dir, fmt.Sprintf("%s-%d.pprof", name, round+1)), body, 0o644)
		})
	}
	return g.Wait
}

// allocationsPerRequest watches a running load for a time. It includes what the processes allocate in the background.
func (c *deployment) allocationsPerRequest(ctx context.Context, t *tally, d time.Duration) (float64, error) {
	// The first two readings show what reading costs, which is then left out.
	var allocations, requests [3]float64
	for i, wait := range [3]time.Duration{0, 0, d} {
		err := pause(ctx, wait, nil)
		if err != nil {
			return 0, err
		}
		allocations[i], err = c.sumMetric(ctx, "go_memstats_mallocs_total")
		if err != nil {
			return 0, err
		}
		requests[i] = float64(t.requests.Load())
	}
	net := func(v [3]float64) float64 { return (v[2] - v[1]) - (v[1] - v[0]) }
	return net(allocations) / net(requests), nil
}

// sumMetric adds up a metric without labels over all Chancery processes.
func (c *deployment) sumMetric(ctx context.Context, name string) (sum float64, _ error) {
	for process := range c.admins {
		value, err := c.metricOf(ctx, process, name)
		if err != nil {
			return 0, err
		}
		sum += value
	}
	return sum, nil
}

func (c *deployment) metricOf(ctx context.Context, process, series string) (value float64, _ error) {
	page, err := c.getAdmin(ctx, c.admins[process]+"/metrics", time.Minute)
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(page), "\n"+series+" ")
	if _, err := fmt.Sscan(rest, &value); err != nil {
		return 0, fmt.Errorf("read %s of %s: %w", series, process, err)
	}
	return value, nil
}

// getAdmin reads a page of an admin port, given as HOST:PORT/PATH.
func (c *deployment) getAdmin(ctx context.Context, page string, timeout time.Duration) ([]byte, error) {
	url := "http://" + page
	if c.adminTLS != nil {
		url = "https://" + page
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return nil, err
	}
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: c.adminTLS, DisableKeepAlives: true}, Timeout: timeout}
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s: %s", url, resp.Status, body)
	}
	return body, err
}
