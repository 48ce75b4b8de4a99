package points

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery.example/chancery.git/services/cluster/backup"
	"chancery.example/chancery.git/services/cluster/clustertime"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/recovery"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentobject"
	"chancery.example/chancery.git/tiering/internal/objectstore/storetest"
	"chancery.example/chancery.git/tiering/internal/ownership"
)

// envOf has an empty bucket, keeps points for an hour, and writes one each minute.
func envOf(t *testing.T, records ...metarecord.Record) (*Env, *storetest.Bucket) {
	records = append(records, &metarecord.RegisterBrokerRecord{})
	delta, err := metadata.Empty("cluster").Apply(int64(len(records)), 1, records...)
	succeed(t, err)
	store := new(storetest.Bucket)
	return &Env{
		Node:     configdef.NewNode(map[string]string{"recovery.points.retention.ms": "3600000", "recovery.points.interval.ms": "60000"}),
		Bucket:   Bucket{Store: storetest.Objects(t, store), ClusterID: "cluster"},
		Metadata: &trimmedNode{image: delta.Image()},
		Logger:   slog.New(slog.DiscardHandler),
	}, store
}

func topicRecords(name string, id uuid.UUID) []metarecord.Record {
	return []metarecord.Record{
		&metarecord.TopicRecord{Name: name, TopicID: id},
		&metarecord.PartitionRecord{TopicID: id, Replicas: []int32{0}, ISR: []int32{0}},
	}
}

func configRecord(kind metadata.ResourceType, resource, key, value string) metarecord.Record {
	return &metarecord.ConfigRecord{ResourceType: int8(kind), ResourceName: resource, Name: key, Value: &value}
}

// fixedClaims answers for the current prefix, and for the former prefix "old".
type fixedClaims struct {
	Owner
	refusal    error
	formerLost bool
}

func (c fixedClaims) MayDelete(context.Context, ...string) error       { return c.refusal }
func (fixedClaims) FormerPrefixes(context.Context) ([]string, error)   { return []string{"old"}, nil }
func (c fixedClaims) OwnsFormer(context.Context, string) (bool, error) { return !c.formerLost, nil }

func TestWhatKeepsAPointAndItsPack(t *testing.T) {
	for name, c := range map[string]struct {
		young, newest, restored, inherited bool
		doubts                             []doubt
		refusal                            error
		clock                              *clustertime.Clock
		point, pack                        bool
	}{
		"nothing":                       {},
		"the retention":                 {young: true, point: true, pack: true},
		"it is the newest":              {newest: true, point: true, pack: true},
		"the last atomic one":           {doubts: []doubt{{reason: "a coordinator is away"}}, point: true, pack: true},
		"the last atomic one for north": {doubts: []doubt{{north + "orders", "it has no leader"}}, point: true, pack: true},
		"a restore":                     {restored: true, point: true, pack: true},
		"the claim":                     {refusal: ownership.ErrRefused, point: true, pack: true},
		"the time is in doubt":          {clock: clustertime.NewClock(), point: true, pack: true},
		"a later point needs its pack":  {inherited: true, pack: true},
	} {
		t.Run(name, func(t *testing.T) {
			now := ID(time.Now().UnixMilli())
			old := Point{ID: now - 70*minute}
			if c.young {
				old.ID = now - 50*minute
			}
			// In a tenant's case, the point must not be the cluster's last atomic one too.
			var earlier []doubt
			if len(c.doubts) > 0 && c.doubts[0].topic != "" {
				earlier = []doubt{{south + "orders", "it has no leader"}}
			}
			old.judge(new(Point), earlier)
			old.Metadata.Key = packKey(metadataFolder, old.ID, uuid.Zero)

			id := uuid.Random()
			records := topicRecords("orders", id)
			if c.restored {
				state := &mirror.Topic{State: mirror.Mirroring, Restore: &mirror.Restore{Point: int64(old.ID), Topic: "orders"}}
				records = append(records, configRecord(metadata.ResourceMirror, mirror.TopicResource(id), mirror.ValueKey, mirror.Encode(state)))
			}
			e, store := envOf(t, records...)
			e.Clock = c.clock
			e.Bucket.add(t, old)
			store.Set(e.Bucket.root()+old.Metadata.Key, "old pack")
			last := old
			if !c.newest {
				last = Point{ID: now, Parent: old.ID}
				last.judge(&old, c.doubts)
				if c.inherited {
					last.Metadata = old.Metadata
				}
				e.Bucket.add(t, last)
			}
			store.Set(e.Bucket.root()+packKey(metadataFolder, now+1, uuid.Zero), "bystander without a manifest yet")
			store.Set(e.Bucket.root()+packsFolder+"notes.txt", "bystander of somebody else")

			w := NewWriter(e, fixedClaims{refusal: c.refusal}, nil)
			w.startSweep(t.Context(), &last)
			succeed(t, w.sweeping.Wait())
			succeed(t, w.sweepFailure)
			_, err := e.Bucket.point(t.Context(), old.ID)
			if point, pack := err == nil, len(store.Holding("old pack")) > 0; point != c.point || pack != c.pack {
				t.Errorf("got point=%t and pack=%t, want %t and %t", point, pack, c.point, c.pack)
			}
			if got := store.Holding("bystander"); len(got) != 2 {
				t.Errorf("got %q, want both the next point's pack and the foreign object", got)
			}
		})
	}
}

func TestWhatKeepsATopicFromAPurge(t *testing.T) {
	for name, c := range map[string]struct {
		// The purge is from the time 200. A topic without deletedMs exists.
		purged, deletedMs string
		inLastPoint       bool
		claims            fixedClaims
		left              int
		done              bool
	}{
		"nothing":                     {purged: north + "cards", deletedMs: "150", done: true},
		"nothing, with its tenant":    {purged: north, deletedMs: "150", done: true},
		"it exists":                   {purged: north + "cards", inLastPoint: true, left: 2, done: true},
		"it was deleted later":        {purged: north + "cards", deletedMs: "250", left: 2, done: true},
		"another name":                {purged: north + "card", deletedMs: "150", left: 2, done: true},
		"another tenant":              {purged: south, deletedMs: "150", left: 2, done: true},
		"the last point still has it": {purged: north + "cards", deletedMs: "150", inLastPoint: true, left: 2},
		"the claim":                   {purged: north + "cards", deletedMs: "150", claims: fixedClaims{refusal: ownership.ErrRefused}, left: 2},
		"the former prefix's claim":   {purged: north + "cards", deletedMs: "150", claims: fixedClaims{formerLost: true}, left: 1},
	} {
		t.Run(name, func(t *testing.T) {
			cards := Topic{Name: north + "cards", ID: uuid.Random()}
			records := topicRecords(cards.Name, cards.ID)
			if c.deletedMs != "" {
				records = []metarecord.Record{configRecord(metadata.ResourcePast, metadata.DeletedTopics.Resource().Name, cards.ID.String(), c.deletedMs)}
			}
			e, store := envOf(t, append(records, configRecord(metadata.ResourceRecovery, recovery.PurgesResource, c.purged, "200"))...)
			for _, b := range []Bucket{e.Bucket, e.Bucket.under("old")} {
				store.Set(b.root()+packKey(topicsFolder+cards.Name+"/", 100, cards.ID), "secret")
			}
			last := &Point{Time: ID(300).Time(), Deleted: []Topic{cards}}
			if c.inLastPoint {
				last.Topics = last.Deleted
				last.Deleted = nil
			}

			w := NewWriter(e, c.claims, nil)
			w.former = c.claims
			_, err := w.look(t.Context(), e.Metadata.Image())
			succeed(t, err)
			err = w.purge(t.Context(), last, e.Metadata.Image())
			if refused := c.claims != (fixedClaims{}); (err != nil) != refused {
				t.Errorf("got %v, want an error: %t", err, refused)
			}
			marks, err := e.Bucket.marks(t.Context())
			succeed(t, err)
			key := purgeKey(c.purged, "200")
			if left := store.Holding("secret"); len(left) != c.left || marks[key].Done != c.done || w.purged[key].Done != c.done {
				t.Errorf("got %q, the stored mark %+v and the reported one %+v; want %d packs and done=%t",
					left, marks[key], w.purged[key], c.left, c.done)
			}
		})
	}
}

func TestAPurgeHidesOnlyWhatCameBeforeIt(t *testing.T) {
	e, _ := envOf(t)
	cards := Topic{Name: north + "cards", ID: uuid.UUID{1}}
	orders := Topic{Name: "orders", ID: uuid.UUID{2}}
	for name, m := range map[string]mark{north: {Tenant: north, Topics: []uuid.UUID{cards.ID}}, "other": {}} {
		m.Until = ID(300).Time()
		succeed(t, e.Bucket.put(t.Context(), purgeKey(name, "200"), backup.Compress(m)))
	}
	for at, hidden := range map[ID]int{300: 1, 301: 0} {
		p := &Point{Time: at.Time(), Topics: []Topic{cards, orders}}
		tenants, err := e.Bucket.Obey(t.Context(), p)
		succeed(t, err)
		if len(tenants) != hidden || slices.Contains(tenants, "") || len(p.Topics) != 2-hidden || p.topic("orders") == nil {
			t.Errorf("at %d: got the purged tenants %q and the topics %v, want %d of each hidden", at, tenants, p.Topics, hidden)
		}
	}
}

func TestWhatTheHorizonKeeps(t *testing.T) {
	for name, c := range map[string]struct {
		// These are ages. Without oldest there is no point.
		givenUp, oldest    ID
		clock              *clustertime.Clock
		unlistable, needed bool
	}{
		"all points are younger":       {givenUp: 90 * minute, oldest: 80 * minute},
		"there is no point":            {givenUp: 90 * minute},
		"a point is older":             {givenUp: 90 * minute, oldest: 100 * minute, needed: true},
		"a point is hardly younger":    {givenUp: 90 * minute, oldest: 90*minute - 1000, needed: true},
		"a point may still be written": {givenUp: 50 * minute, oldest: 10 * minute, needed: true},
		"the time is in doubt":         {givenUp: 90 * minute, oldest: 80 * minute, clock: clustertime.NewClock(), needed: true},
		"the listing fails":            {givenUp: 90 * minute, oldest: 80 * minute, unlistable: true, needed: true},
	} {
		e, store := envOf(t)
		now := ID(time.Now().UnixMilli())
		if c.oldest > 0 {
			e.Bucket.add(t, Point{ID: now - c.oldest})
		}
		store.Deny = func(string, string) bool { return c.unlistable }
		e.Clock = c.clock
		h := &Horizon{Env: e}
		if got := h.Needs(t.Context(), (now - c.givenUp).Time()); got != c.needed {
			t.Errorf("%s: got needed=%t, want %t", name, got, c.needed)
		}
	}
}

func TestARestoreSkipsOnlyDamageAndOnlyIfPartial(t *testing.T) {
	for _, partial := range []bool{false, true} {
		for fate, damaged := range map[string]bool{"missing": true, "changed": true, "denied": false} {
			e, store := envOf(t)
			piece := Piece{Key: packKey(topicsFolder+"orders/", 100, uuid.Zero), Bytes: 5, CRC32C: 1, Next: 10}
			if fate != "missing" {
				store.Set(e.Bucket.root()+piece.Key, "bytes")
			}
			store.Deny = func(string, string) bool { return fate == "denied" }
			orders := Topic{Name: "orders", Logs: []Log{{End: 10, Pieces: []Piece{piece}}}}
			r := newReader(e.Bucket, nil, &Point{Topics: []Topic{orders}})
			f := &filler{Restorer: NewRestorer(e), state: new(restore), from: mirror.Restore{Partial: partial}}

			err := r.batches(t.Context(), storedLog{Log: &orders.Logs[0], pieces: r.allPieces()}, 0, nil, f.skip)
			if want := damaged && partial; (err == nil) != want || (len(f.state.notes) > 0) != want {
				t.Errorf("%s, partial=%t: got %v and the notes %q, want skipped=%t", fate, partial, err, f.state.notes, want)
			}
		}
	}
}

func TestAPurgeFindsTheOrphansOfARestoredClusterAndOfFormerPrefixes(t *testing.T) {
	for restoreEpoch, want := range map[int32]int{0: 1, 7: 0} {
		cards := Topic{Name: "cards", ID: uuid.Random()}
		e, store := envOf(t, metadata.RestoreRecord(restoreEpoch), configRecord(metadata.ResourceRecovery, recovery.PurgesResource, "cards", "200"))
		e.Bucket.under("old").add(t, Point{ID: 100, Topics: []Topic{cards}})
		store.Set(segmentobject.ByTopicID.Key("old", "cluster", &objectstore.SegmentMetadata{TopicID: cards.ID}), "secret")
		w := NewWriter(e, fixedClaims{}, nil)
		w.former = fixedClaims{}
		_, err := w.look(t.Context(), e.Metadata.Image())
		succeed(t, err)
		succeed(t, w.purge(t.Context(), &Point{Time: ID(300).Time()}, e.Metadata.Image()))
		if got := store.Holding("secret"); len(got) != want {
			t.Errorf("at the restore epoch %d: got the segments %q, want %d", restoreEpoch, got, want)
		}
		if rows := w.purgeRows(purgedIn(new(Point), w.purged)); len(rows) > 0 {
			t.Errorf("got the rows %+v after the purge, want none", rows)
		}
	}
}

func TestADrillLearnsWhatTheBucketHasLostSince(t *testing.T) {
	id := uuid.Random()
	for _, c := range []struct {
		oldest ID
		purged uuid.UUID
		want   string
	}{{200, uuid.Random(), ""}, {201, uuid.Random(), "has expired"}, {200, id, "cards has been purged"}} {
		restored := configRecord(metadata.ResourceRecovery, recovery.ClusterResource, recovery.ValueKey, `{"point":200}`)
		e, _ := envOf(t, append(topicRecords("cards", id), restored)...)
		e.Bucket.add(t, Point{ID: c.oldest})
		got, err := e.Bucket.outdated(t.Context(), e.Metadata.Image(), map[string]mark{"": {Topics: []uuid.UUID{c.purged}, Until: ID(300).Time()}})
		if err != nil || !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("got %q and %v, want %q", got, err, c.want)
		}
	}
}

func TestASweepBesideALinksMirrorReportsTheStoresRefusal(t *testing.T) {
	id := uuid.Random()
	state := mirror.Encode(&mirror.Topic{State: mirror.Mirroring, Link: "old"})
	mirrored := configRecord(metadata.ResourceMirror, mirror.TopicResource(id), mirror.ValueKey, state)
	e, store := envOf(t, append(topicRecords("orders", id), mirrored)...)
	store.Deny = func(string, string) bool { return true }
	err := NewWriter(e, fixedClaims{}, nil).runSweep(t.Context(), newSweep(e.Bucket, &Point{ID: 200}, 100))
	if !objectstore.IsRefusal(err) {
		t.Errorf("got %v, want the store's refusal", err)
	}
}
