// Package storecheck tries an object store with the requests that a cluster would make.
//
// It owns a few objects with random names, which it deletes again. It must never touch another object, so that it can run beside a cluster.
package storecheck

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path"
	"path/filepath"
	"strings"

	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/stores"
)

// Result is how a trial has ended.
type Result string

// The results. Only Failed means that the store will not work.
const (
	OK      Result = "ok"
	Unknown Result = "unknown"
	Warning Result = "warning"
	Failed  Result = "failed"
)

// Finding is the outcome of one trial.
type Finding struct {
	Check  string `json:"check"`
	Result Result `json:"result"`
	// Permission is set if the store has denied the request.
	Permission string `json:"missing_permission,omitempty"`
	Detail     string `json:"detail,omitempty"`
}

// Options say which store is tried, and for what.
type Options struct {
	Name   string
	Config stores.Config
	// Points is recovery.points.enable.
	Points bool
}

// folder is one of the places in which a cluster keeps objects.
type folder struct {
	name string
	// ifBroken is what a failure there means.
	ifBroken Result
}

const relayFolder = "relay"

type checker struct {
	Options
	manager  *segmentstore.Manager
	objects  objectstore.Objects
	findings []Finding
	// written has the keys that may have to be cleaned up.
	written []string
	// versioned is set once an object has had a version, and locked once the store has refused to overwrite one.
	versioned, locked bool
	// anyCluster means that the settings name no cluster, so that the id in the keys is a random one.
	anyCluster bool
}

// Run makes all trials. Its error means that they could not be made.
func Run(ctx context.Context, o Options) ([]Finding, error) {
	if o.Name == stores.Dir && o.Config.DirPath != "" {
		if _, err := os.Stat(o.Config.DirPath); errors.Is(err, os.ErrNotExist) {
			detail := o.Config.DirPath + " does not exist, so the services would create it on their own disks; mount or create it first"
			return []Finding{{Check: "reach the store", Result: Failed, Detail: detail}}, nil
		}
		// A write to the root would mark it as the store, even if it is an empty mount point.
		o.Config.DirPath = filepath.Join(o.Config.DirPath, "."+randomName())
		defer os.RemoveAll(o.Config.DirPath)
	}
	anyCluster := o.Config.Store.ClusterID == ""
	if anyCluster {
		o.Config.Store.ClusterID = randomName()
	}
	o.Config.Store.PutMaxBytes = smallSegmentBytes
	manager, err := stores.Open(ctx, o.Name, &o.Config, segmentstore.Deps{Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		return nil, err
	}
	defer manager.Close()
	c := &checker{Options: o, manager: manager, objects: manager.Objects(objectstore.ForPoints), anyCluster: anyCluster}

	// Without the endpoint, the bucket or valid credentials, all else would fail in the same way.
	if _, err := c.isListed(ctx, c.newKey("v1")); err != nil && !isDenied(err) {
		c.note("reach the store", "", Failed, err)
		return c.findings, ctx.Err()
	}
	for _, f := range c.folders() {
		c.tryFolder(ctx, f)
	}
	takesRecords := o.Name == stores.Dir || c.tryEncryption(ctx)
	if takesRecords {
		c.note("copy a segment", "", Failed, c.copySegment(ctx, smallSegmentBytes))
	}
	if o.Name != stores.Dir {
		if takesRecords {
			c.note("copy a large segment", "", Failed, c.copySegment(ctx, largeSegmentBytes))
		}
		c.tryUploads(ctx)
		c.tryVersions(ctx)
		c.readRules(ctx)
	}
	c.cleanUp(context.WithoutCancel(ctx))
	return c.findings, ctx.Err()
}

func (c *checker) folders() []folder {
	points := folder{"recovery", Warning}
	if c.Points {
		points.ifBroken = Failed
	}
	return []folder{{"v1", Failed}, {"owner", Failed}, points, {relayFolder, Warning}}
}

func randomName() string { return "check-" + uuid.Random().String() }

// root returns the beginning of the cluster's keys in a folder.
func (c *checker) root(folder string) string {
	return path.Join(c.Config.Store.Prefix, folder, c.Config.Store.ClusterID) + "/"
}

// newKey returns a key in a folder of its own, which is cheap to list.
func (c *checker) newKey(folder string) string { return c.root(folder) + randomName() + "/object" }

func isDenied(err error) bool {
	e, ok := errors.AsType[*objectstore.Error](err)
	return ok && e.Code == "AccessDenied"
}

func (c *checker) add(check string, result Result, detail string) {
	c.findings = append(c.findings, Finding{Check: check, Result: result, Detail: detail})
}

// note records the outcome of a request that needs a permission.
func (c *checker) note(check, permission string, ifFailed Result, err error) {
	f := Finding{Check: check, Result: OK}
	if err != nil {
		f.Result = ifFailed
		f.Detail = err.Error()
	}
	if isDenied(err) {
		f.Permission = permission
	}
	c.findings = append(c.findings, f)
}

// cleanUp leaves not even a version behind, if it may.
func (c *checker) cleanUp(ctx context.Context) {
	var kept []string
	for i, err := range c.objects.Erase(ctx, c.written) {
		if err != nil {
			kept = append(kept, c.written[i])
		}
	}
	errs := c.objects.DeleteVersions(ctx, blob.Unversioned(kept))
	if errs != nil {
		c.add("clean up", Warning, "these objects may be left: "+strings.Join(kept, " "))
	} else if len(kept) > 0 && c.versioned {
		c.add("clean up", Warning, "versions of these objects are left: "+strings.Join(kept, " "))
	}
}
