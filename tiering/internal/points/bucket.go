package points

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"chancery.example/chancery.git/services/cluster/backup"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentobject"
)

// This file names, reads and writes the objects of recovery points. A point's manifest is in points/. All that it refers to is in packs:
// objects with records, with the metadata, or with parts of its index. A piece is a range of a pack.

// The folders below {prefix}/recovery/{cluster id}/. The name of a pack begins with the id of the point that has written it.
const (
	pointsFolder   = "points/" // {id}.{parent}
	purgesFolder   = "purges/" // {time}.{checksum of the name}
	packsFolder    = "packs/"
	metadataFolder = "packs/metadata/" // {id}.{zero}.{random}
	topicsFolder   = "packs/topics/"   // {topic}/{id}.{topic id}.{random}
	sharedFolder   = "packs/shared/"   // {tenant's prefix}packs/{id}.{zero}.{random}
)

// Bucket is the part of a store that has one cluster's points.
type Bucket struct {
	Store objectstore.Objects
	// Prefix is rsm.config.prefix.
	Prefix, ClusterID string
	// Keys open the metadata. Only a controller has them.
	Keys backup.Keys
}

func (b Bucket) root() string { return path.Join(b.Prefix, "recovery", b.ClusterID) + "/" }

// clusters returns a bucket for the folder recovery/clusters/. That has an object for each cluster, from which a new cluster learns the
// id of the lost one.
func (b Bucket) clusters() Bucket {
	b.ClusterID = "clusters"
	return b
}

func packKey(folder string, id ID, topic uuid.UUID) string {
	return fmt.Sprintf("%s%d.%s.%s", folder, id, topic, uuid.Random())
}

// parseName returns the number with which an object's name begins, and the part after it.
func parseName(key string) (id ID, second string) {
	first, rest, _ := strings.Cut(path.Base(key), ".")
	number, _ := strconv.ParseInt(first, 10, 64) // A foreign object has 0.
	second, _, _ = strings.Cut(rest, ".")
	return ID(number), second
}

func (b Bucket) put(ctx context.Context, key string, data []byte) error {
	return b.Store.Put(ctx, b.root()+key, data)
}

// putRecords is put for a new pack. It is refused while the store may get no records, as when it ignores the encryption that is asked
// for. put makes no such check, because purges must go on in such a store.
func (b Bucket) putRecords(ctx context.Context, key string, data []byte) error {
	if err := b.Store.MayPutRecords(ctx); err != nil {
		return err
	}
	return b.put(ctx, key, data)
}

func (b Bucket) get(ctx context.Context, key string, position, length int64) ([]byte, error) {
	return b.Store.Get(ctx, b.root()+key, position, length)
}

// delete deletes as many of the objects as it can, and returns the first failure.
func (b Bucket) delete(ctx context.Context, keys []string) error {
	full := make([]string, len(keys))
	for i, key := range keys {
		full[i] = b.root() + key
	}
	errs := b.Store.Delete(ctx, full)
	return objectstore.FirstFailure(errs)
}

func (b Bucket) corrupt(key string, cause error) error {
	return &objectstore.Error{Kind: objectstore.ErrCorrupt, Op: "get", Key: b.root() + key, Err: cause}
}

func isDamage(err error) bool {
	return errors.Is(err, objectstore.ErrNotFound) || errors.Is(err, objectstore.ErrCorrupt)
}

// Read returns the verified bytes of a piece.
func (b Bucket) Read(ctx context.Context, p Piece) ([]byte, error) {
	data, err := b.get(ctx, p.Key, p.Position, p.Bytes)
	if err == nil && segmentobject.Checksum(data) != p.CRC32C {
		return nil, b.corrupt(p.Key, fmt.Errorf("the %d bytes at %d do not match their checksum", p.Bytes, p.Position))
	}
	return data, err
}

// Metadata opens a point's metadata.
func (b Bucket) Metadata(ctx context.Context, p *Point) (*metadata.Image, error) {
	sealed, err := b.Read(ctx, p.Metadata)
	if err != nil {
		return nil, err
	}
	return b.Keys.Open(sealed)
}

// decode reads a listed object that backup.Compress has made.
func (b Bucket) decode(ctx context.Context, o blob.Info, into any) error {
	data, err := b.get(ctx, o.Key, 0, max(1, o.Bytes))
	if err != nil {
		return err
	}
	if err := backup.Decompress(data, into); err != nil {
		return b.corrupt(o.Key, err)
	}
	return nil
}

// listAll returns the objects whose keys begin with a prefix, sorted by what follows root in their keys.
func (b Bucket) listAll(ctx context.Context, root, prefix string) (objects []blob.Info, _ error) {
	err := b.Store.List(ctx, root+prefix, func(page []blob.Info) error {
		for _, o := range page {
			o.Key = strings.TrimPrefix(o.Key, root)
			objects = append(objects, o)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	slices.SortFunc(objects, func(a, b blob.Info) int { return cmp.Compare(a.Key, b.Key) })
	return objects, nil
}

func (b Bucket) list(ctx context.Context, prefix string) ([]blob.Info, error) {
	return b.listAll(ctx, b.root(), prefix)
}

// FindCluster returns the bucket's cluster id if that has points, or else the id of the only cluster under the prefix.
func (b Bucket) FindCluster(ctx context.Context) (string, error) {
	if oldest, _ := b.oldest(ctx); oldest.id > 0 { // The next request fails too if this one has.
		return b.ClusterID, nil
	}
	objects, err := b.clusters().list(ctx, "")
	var ids []string
	for _, o := range objects {
		ids = append(ids, o.Key)
	}
	switch {
	case err != nil:
		return "", err
	case len(ids) == 0:
		return "", fmt.Errorf("found no recovery points under the prefix %q; check the bucket and rsm.config.prefix, or set cluster.id", b.Prefix)
	case len(ids) == 1 && b.ClusterID == "":
		return ids[0], nil
	}
	return "", fmt.Errorf("the store knows the clusters %s; set cluster.id to one that has recovery points", strings.Join(ids, ", "))
}

// Cuts returns when the bucket's points were cut, the oldest first.
func (b Bucket) Cuts(ctx context.Context) ([]time.Time, error) {
	points, err := b.listPoints(ctx, pointsFolder)
	var cuts []time.Time
	for _, p := range points {
		cuts = append(cuts, p.cut.Time())
	}
	return cuts, err
}
