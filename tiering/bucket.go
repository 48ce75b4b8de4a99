package tiering

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"chancery.example/chancery.git/services/cluster/backup"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/recovery"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/stores"
	"chancery.example/chancery.git/tiering/internal/points"
)

// searchTimeout bounds the search for a point that the keys open, which a wrong key takes through all points.
const searchTimeout = 30 * time.Second

// Bucket reads the recovery points of a lost cluster, as the settings recovery.restore.* say. It needs no cluster and changes no object.
type Bucket struct {
	Properties map[string]string
	Logger     *slog.Logger
}

func (b Bucket) open(ctx context.Context, clusterID string, moves func() recovery.Moves) (points.Bucket, objectstore.Manager, error) {
	node := configdef.NewNode(b.Properties)
	if !configdef.RemoteLogStorageSystemEnable.Of(node) {
		return points.Bucket{}, nil, errors.New("a restore needs the settings of the object store, and remote.log.storage.system.enable=true")
	}
	config, err := stores.Parse(b.Properties, configdef.RemoteLogStorageManagerImplPrefix.Of(node), clusterID)
	if err != nil {
		return points.Bucket{}, nil, err
	}
	// The manager needs an id only for the keys of segments, which nobody asks for while the cluster is being looked for.
	config.Store.ClusterID = cmp.Or(clusterID, "unknown")
	store, err := stores.Open(ctx, configdef.RemoteLogStorageManagerClassName.Of(node), config, segmentstore.Deps{Logger: b.Logger, Moves: moves})
	if err != nil {
		return points.Bucket{}, nil, err
	}
	return points.Bucket{Store: store.Objects(objectstore.ForPoints), Prefix: config.Store.Prefix, ClusterID: clusterID}, store, nil
}

// ClusterID returns the id of the lost cluster. If the store has several, cluster.id names it.
func (b Bucket) ClusterID(ctx context.Context) (string, error) {
	bucket, store, err := b.open(ctx, configdef.ClusterID.Of(configdef.NewNode(b.Properties)), nil)
	if err != nil {
		return "", err
	}
	defer store.Close()
	return bucket.FindCluster(ctx)
}

// Point returns what a new cluster begins with.
func (b Bucket) Point(ctx context.Context, clusterID string) (backup.Point, error) {
	preview, err := b.read(ctx, clusterID, false)
	if err != nil {
		return backup.Point{}, fmt.Errorf("cannot restore the cluster: %w", err)
	}
	b.Logger.Warn("restoring the cluster from a recovery point", "cluster", clusterID, "point", preview.Time, "topics", len(preview.Topics),
		"warnings", preview.Warnings)
	return preview.point, nil
}

// Preview is what a restore would bring back.
type Preview struct {
	ClusterID string
	Time      time.Time
	// Topics has the offsets of each topic's partitions.
	Topics map[string][]report.OffsetRange
	// Warnings name what recovery.restore.partial accepts, the pools, and the rights and passwords that were revoked after the point.
	Warnings []string
	point    backup.Point
}

// ShownTopic returns a topic's name as people see it, given the tenants in the point's metadata.
func (p *Preview) ShownTopic(topic string) string { return ShownTopic(p.point.Image, topic) }

// Preview checks all objects of the point that a new cluster would take.
func (b Bucket) Preview(ctx context.Context) (*Preview, error) {
	clusterID, err := b.ClusterID(ctx)
	if err != nil {
		return nil, err
	}
	return b.read(ctx, clusterID, true)
}

// read chooses the point by recovery.restore.at, takes purged topics out of it, opens its metadata and checks it. A point that is damaged
// or not atomic is an error, unless recovery.restore.partial accepts it. With thoroughly, the check includes the remote segments.
func (b Bucket) read(ctx context.Context, clusterID string, thoroughly bool) (*Preview, error) {
	node := configdef.NewNode(b.Properties)
	keys, err := backup.ReadKeys(configdef.RecoveryPointsKeyFile.Of(node))
	if err != nil {
		return nil, err
	}
	var at time.Time
	if text := configdef.RecoveryRestoreAt.Of(node); text != "" {
		at, err = time.Parse(time.RFC3339, text)
		if err != nil {
			return nil, fmt.Errorf("recovery.restore.at is %q: expected a time with its zone, such as 2026-03-01T12:00:00Z", text)
		}
	}
	var moves recovery.Moves // They are known before the first segment is looked for.
	bucket, store, err := b.open(ctx, clusterID, func() recovery.Moves { return moves })
	if err != nil {
		return nil, err
	}
	defer store.Close()
	bucket.Keys = keys
	var segments objectstore.Manager
	if thoroughly {
		segments = store
	}
	p, err := bucket.Choose(ctx, at)
	if err != nil {
		return nil, err
	}
	out := &Preview{ClusterID: clusterID, Time: p.Time, Topics: map[string][]report.OffsetRange{}}
	out.point.Restore = recovery.Cluster{Point: int64(p.ID), Nodes: configdef.RecoveryRestoreNodes.Of(node), Partial: configdef.RecoveryRestorePartial.Of(node)}
	beforePurges := slices.Clone(p.Topics)
	out.point.Purged, err = bucket.Obey(ctx, p)
	if err != nil {
		return nil, err
	}
	for _, t := range p.Topics {
		out.Topics[t.Name] = t.Offsets()
	}
	for _, t := range beforePurges {
		if _, kept := out.Topics[t.Name]; !kept {
			out.point.PurgedTopics = append(out.point.PurgedTopics, t.Name)
		}
	}
	out.point.Image, err = bucket.Metadata(ctx, p)
	if err != nil {
		search, cancel := context.WithTimeout(ctx, searchTimeout)
		defer cancel()
		if damage := bucket.Check(search, nil, p); damage != nil {
			err = damage
		}
		return nil, fmt.Errorf("%w\nevery restore needs the metadata; correct recovery.points.key.file, or set recovery.restore.at", err)
	}
	moves, warning, err := bucket.FindMoves(ctx, p, metadata.ClusterRestore(out.point.Image).Moves)
	if err != nil {
		return nil, err
	}
	out.point.Restore.Moves = moves
	if warning != "" {
		out.Warnings = append(out.Warnings, warning)
	}
	for _, pool := range metadata.Pools(out.point.Image)[1:] {
		out.Warnings = append(out.Warnings, fmt.Sprintf("the cluster had the pool %s; without enough nodes with that node.pool, its topics are "+
			"restored into default and move later, and without such a gateway, the tenants that it served cannot connect", pool))
	}
	flaws := bucket.Check(ctx, segments, p)
	if flaws != nil && !errors.Is(flaws, points.ErrDamaged) {
		return nil, flaws
	}
	flaws = errors.Join(flaws, bucket.CheckAtomic(ctx, p))
	if flaws != nil && !out.point.Restore.Partial {
		return nil, fmt.Errorf("%w\nset recovery.restore.at to the time of another point, or accept this one with recovery.restore.partial=true", flaws)
	} else if flaws != nil {
		out.Warnings = append(out.Warnings, flaws.Error())
	}
	if newest, err := bucket.Choose(ctx, time.Time{}); err == nil && newest.Metadata != p.Metadata {
		if later, err := bucket.Metadata(ctx, newest); err == nil {
			out.Warnings = append(out.Warnings, revoked(out.point.Image, later)...)
		} else {
			out.Warnings = append(out.Warnings, "permissions that were revoked after this point come back, and cannot be named: "+err.Error())
		}
	}
	return out, nil
}

// revoked returns a warning for each right, password or share that a restore of image would bring back, although the later image has
// taken it away.
func revoked(image, later *metadata.Image) (names []string) {
	for a := range image.ACLs() {
		if later.ACL(a.ID) == nil {
			names = append(names, fmt.Sprintf("an ACL of %q on %q comes back, which was deleted later", a.Principal, a.ResourceName))
		}
	}
	for a := range later.ACLs() {
		if a.PermissionType == int8(acl.Deny) && image.ACL(a.ID) == nil {
			names = append(names, fmt.Sprintf("an ACL that denies %q access to %q is lost, because it was added later", a.Principal, a.ResourceName))
		}
	}
	for _, t := range image.Tenants().All() {
		for _, user := range t.SuperUsers {
			if now := later.Tenants().Get(t.Prefix); now != nil && !slices.Contains(now.SuperUsers, user) {
				names = append(names, fmt.Sprintf("%q is a super user of tenant %s again, although that was revoked later", user, t.Name))
			}
		}
	}
	for _, now := range later.Tenants().All() {
		if t := image.Tenants().Get(now.Prefix); t != nil && now.Suspension != "" && t.Suspension != now.Suspension {
			names = append(names, fmt.Sprintf("the suspension of tenant %s is lost, because it began later", t.Name))
		}
		for _, topic := range image.SharedWith(now.Prefix).All() {
			if later.SharedWith(now.Prefix).Topic(topic.ID) == nil {
				names = append(names, fmt.Sprintf("tenant %s reads %q again, although that share ended later", now.Name, now.Prefix.Cut(topic.Name)))
			}
		}
	}
	for id, c := range image.ScramCredentials() {
		if now := later.ScramCredential(id.User, id.Mechanism); now == nil || !bytes.Equal(now.Salt, c.Salt) {
			names = append(names, fmt.Sprintf("a password of user %q comes back, which was changed or deleted later", id.User))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
