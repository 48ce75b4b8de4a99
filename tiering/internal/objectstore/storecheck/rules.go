package storecheck

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
)

// A bucket's own settings can destroy objects that the cluster needs, or keep records that it has deleted. This file reads and judges
// them: the lifecycle rules, versioning and Object Lock.

// read returns one of the bucket's settings. No cluster needs the permission, so a failure only leaves the setting unknown.
func read[T any](ctx context.Context, c *checker, check, permission string, get func(blob.Ruled, context.Context) (T, error)) (value T, known bool) {
	err := ask(ctx, c, "get", check, func(ctx context.Context, store blob.Ruled) (err error) {
		value, err = get(store, ctx)
		return err
	})
	if err != nil && !errors.Is(err, objectstore.ErrNotFound) {
		c.note(check, permission, Unknown, err)
		return value, false
	}
	return value, true
}

func (c *checker) readRules(ctx context.Context) {
	rules, known := read(ctx, c, "lifecycle", "s3:GetLifecycleConfiguration", blob.Ruled.Lifecycle)
	rules = slices.DeleteFunc(rules, func(r blob.Rule) bool { return len(c.foldersOf(r)) == 0 })
	if known && len(rules) == 0 {
		c.add("lifecycle", OK, "no rule applies to the cluster's objects")
	}
	for _, r := range rules {
		c.judgeRule(r)
	}
	// This is no warning, because only a running cluster knows whether it has such topics.
	if class := c.coldClass(rules); class != "" {
		c.add("storage class", OK, class+" bills reads and replaced objects, so it does not suit compacted topics")
	}

	status := "Enabled"
	known = true
	if !c.versioned {
		status, known = read(ctx, c, "versioning", "s3:GetBucketVersioning", blob.Ruled.Versioning)
	}
	switch {
	case !known:
	case status == "":
		c.add("versioning", OK, "off")
	case c.objects.DeletesVersions():
		c.add("versioning", OK, strings.ToLower(status)+"; the cluster deletes by version")
	default:
		c.add("versioning", Warning, strings.ToLower(status)+
			"; without rsm.config.delete.versions=true, deleted and purged records stay until a lifecycle rule expires them")
	}

	switch lock, known := read(ctx, c, "object lock", "s3:GetBucketObjectLockConfiguration", blob.Ruled.ObjectLock); {
	case !known:
	case lock.Days > 0:
		c.add("object lock", Warning, fmt.Sprintf("%s mode keeps each version for %d days, and no purge ends sooner; "+
			"what compaction replaces stays as long", lock.Mode, lock.Days))
	case lock.Enabled:
		c.add("object lock", OK, "enabled, without a default retention")
	default:
		c.add("object lock", OK, "off")
	}
}

// foldersOf returns the folders in which a rule may apply to some of the cluster's objects.
func (c *checker) foldersOf(r blob.Rule) []folder {
	return slices.DeleteFunc(c.folders(), func(f folder) bool {
		root := c.root(f.name)
		if c.anyCluster {
			root = path.Join(c.Config.Store.Prefix, f.name) + "/"
		}
		return !strings.HasPrefix(root, r.Prefix) && !strings.HasPrefix(r.Prefix, root)
	})
}

// judgeRule adds the finding for one lifecycle rule. A rule that expires or archives objects is as bad as a failure in the folders that
// it covers. A move to a storage class that is not known to be readable is a warning.
func (c *checker) judgeRule(r blob.Rule) {
	var actions []string
	if r.Expires {
		actions = append(actions, "expires current objects")
	}
	for _, class := range r.Classes {
		actions = append(actions, "moves objects to "+class)
	}
	if r.ExpiresVersions {
		actions = append(actions, "expires noncurrent versions")
	}
	detail := fmt.Sprintf("rule %q %s under %q", r.ID, cmp.Or(strings.Join(actions, " and "), "removes no object"), r.Prefix)
	destroys := r.Expires || slices.ContainsFunc(r.Classes, blob.IsArchiveClass)
	inDoubt := slices.ContainsFunc(r.Classes, func(class string) bool { return !blob.IsReadableClass(class) })
	result := OK
	for _, f := range c.foldersOf(r) {
		switch {
		case f.name == relayFolder, result == Failed: // The relay's objects are needed only for seconds.
		case destroys:
			result = f.ifBroken
		case inDoubt:
			result = Warning
		}
	}
	coversFolder := slices.ContainsFunc(c.folders(), func(f folder) bool { return strings.HasPrefix(c.root(f.name), r.Prefix) })
	switch {
	case result == OK:
	case !destroys:
		detail += "; remove the rule unless the store serves objects of that class at once, under the same keys"
	case c.anyCluster && !coversFolder:
		result = Warning
		detail += ", which destroys history if that is this cluster's id; remove the rule, or check again with --set cluster.id=ID"
	default:
		detail += ", which the cluster may still need; remove the rule, or narrow its prefix"
	}
	c.add("lifecycle", result, detail)
}
