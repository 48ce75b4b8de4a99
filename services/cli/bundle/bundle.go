// Package bundle collects what a bug report needs into a zip file. Bundles are taken when things are broken, so a part that fails
// is a line in errors.txt and never stops the others. It must never include records, or the value of a setting that is not
// known to be harmless.
package bundle

import (
	"archive/zip"
	"compress/flate"
	"context"
	"encoding/json"
	"io"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/operations/adminclient"
)

// Options say what to collect.
type Options struct {
	Version string
	// Connect returns a client of a cluster that answers.
	Connect func() (*kafkaadmin.Admin, error)
	// ClientProperties are only searched for secrets to remove.
	ClientProperties map[string]string
	AdminPorts       []string
	AdminClient      adminclient.Client
	// Configs and Logs are file patterns; the log "-" is Stdin.
	Configs, Logs, DataDirs []string
	Stdin                   io.Reader
	// Timeout bounds each request.
	Timeout, ScrapeInterval time.Duration
}

// Summary lists what a bundle holds, and what failed.
type Summary struct {
	Files  []string `json:"files"`
	Errors []string `json:"errors"`
}

type collector struct {
	Options
	scrubber *scrubber
	tasks    sync.WaitGroup

	mu      sync.Mutex
	archive *zip.Writer
	summary Summary
	err     error
}

// Write fails only if it cannot write.
func Write(ctx context.Context, w io.Writer, o Options) (Summary, error) {
	c := &collector{Options: o, scrubber: newScrubber(), archive: zip.NewWriter(w)}
	c.archive.RegisterCompressor(zip.Deflate, func(w io.Writer) (io.WriteCloser, error) { return flate.NewWriter(w, flate.BestSpeed) })
	c.scrubber.learn(o.ClientProperties)
	c.settings() // first, because it teaches the scrubber
	c.addJSON("bundle.json", map[string]any{
		"version": o.Version, "go": runtime.Version(), "os": runtime.GOOS, "arch": runtime.GOARCH, "cpus": runtime.NumCPU(), "time": time.Now(),
	}, nil)
	c.tasks.Go(func() { c.cluster(ctx) })
	for _, address := range lists.Distinct(o.AdminPorts) {
		c.tasks.Go(func() { c.process(ctx, address) })
	}
	c.logs()
	c.disks(ctx)
	c.tasks.Wait()
	slices.Sort(c.summary.Errors)
	c.add("errors.txt", []byte(strings.Join(c.summary.Errors, "\n")+"\n"), nil)
	slices.Sort(c.summary.Files)
	closeErr := c.archive.Close()
	if c.err != nil {
		return c.summary, c.err
	}
	return c.summary, closeErr
}

// add stores what there is of a part, and why it is incomplete.
func (c *collector) add(name string, data []byte, failure error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if failure != nil {
		c.summary.Errors = append(c.summary.Errors, name+": "+strings.ReplaceAll(c.scrubber.scrub(failure.Error()), "\n", "; "))
	}
	if len(data) == 0 || c.err != nil {
		return
	}
	w, err := c.archive.CreateHeader(&zip.FileHeader{Name: name, Method: zip.Deflate, Modified: time.Now()})
	if err == nil {
		_, err = w.Write(data)
	}
	c.summary.Files = append(c.summary.Files, name)
	c.err = err
}

func (c *collector) addJSON(name string, value any, failure error) {
	data, err := json.MarshalIndent(value, "", " ")
	if failure != nil && string(data) == "null" {
		data = nil
	}
	if failure == nil {
		failure = err
	}
	c.add(name, data, failure)
}

// flatName turns a path or an address into a file name that every system can unpack.
func flatName(text string) string {
	return strings.Trim(strings.Join(strings.FieldsFunc(text, func(r rune) bool { return r <= ' ' || strings.ContainsRune(`/\:*?"<>|`, r) }), "_"), "._")
}
