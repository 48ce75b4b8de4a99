package points

import (
	"context"
	"math"
	"path"
	"strings"
	"sync"
	"time"

	"chancery.example/chancery.git/services/cluster/backup"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
)

// Packs have the records that were only on the disks at a cut, and a shared pack stays for as long as any of its partitions needs it. So the
// proof that a table's deleted keys are gone must know how old the packs are. Only the writer's sweep sees that, and it leaves a note for
// the instances that own the tables.

// notesFolder has the notes. They are named as packs are, so later sweeps delete them.
const notesFolder = "packs/tables/"

// packsNote is what the packs had of each table after a sweep, by topic id. Its JSON is a stored format.
type packsNote struct {
	Tables map[string]packedTable `json:"tables"`
}

// packedTable says that the packs from before a time have nothing of a table but the pieces of the newest point.
type packedTable struct {
	BeforeMs int64 `json:"before_ms"`
	// From has the first offset in those pieces, for each partition that has any.
	From map[int32]int64 `json:"from,omitempty"`
}

// tablesOf begins the note for the sweep after a point.
func tablesOf(p *Point) map[uuid.UUID]tableInPoint {
	tables := map[uuid.UUID]tableInPoint{}
	for _, t := range p.Topics {
		if !configdef.AsksForRemoteCompaction(t.Configs) {
			continue
		}
		from := map[int32]int64{}
		for number, l := range t.Logs {
			if len(l.Pieces) > 0 {
				from[int32(number)] = l.CopiedFrom
			}
		}
		tables[t.ID] = tableInPoint{sharedFolder: sharedFolderOf(tenant.PrefixOf(t.Name)), from: from}
	}
	return tables
}

// tableInPoint is what a sweep remembers of a table in the newest point.
type tableInPoint struct {
	sharedFolder string
	from         map[int32]int64
}

// noteOf returns the note for the keys of the packs that have bytes which the newest point does not use.
func (s *sweep) noteOf(outdated []string) packsNote {
	// oldest has the first such pack of each tenant by its folder, and of each topic by its id.
	oldest := map[string]ID{}
	for _, key := range outdated {
		id, owner := parseName(key)
		if strings.HasPrefix(key, sharedFolder) {
			owner = path.Dir(key) + "/"
		}
		if first, isKnown := oldest[owner]; id > 0 && (!isKnown || id < first) {
			oldest[owner] = id
		}
	}
	note := packsNote{Tables: map[string]packedTable{}}
	for id, t := range s.tables {
		before := s.last
		for _, owner := range []string{t.sharedFolder, id.String()} {
			if first, isKnown := oldest[owner]; isKnown {
				before = min(before, first)
			}
		}
		// A later cut may have begun a little earlier by the clock of the table's instance, for which Horizon allows as much.
		note.Tables[id.String()] = packedTable{BeforeMs: s.times.cutOf(before).UnixMilli() - s.times.IntervalMs, From: t.from}
	}
	return note
}

// leaveNote stores the note, if the cluster has tables. packs were listed before the sweep has deleted the garbage among them.
func (s *sweep) leaveNote(ctx context.Context, packs []blob.Info, garbage []string) error {
	if len(s.tables) == 0 {
		return nil
	}
	isDeleted := make(map[string]bool, len(garbage))
	for _, key := range garbage {
		isDeleted[key] = true
	}
	var outdated []string
	for _, o := range packs {
		if !isDeleted[o.Key] && s.used[o.Key] < o.Bytes {
			outdated = append(outdated, o.Key)
		}
	}
	root := s.bucket.root()
	former, err := objectstore.FormerVersions(ctx, s.bucket.Store, root+packsFolder, root+s.times.Metadata.Key)
	if objectstore.IsRefusal(err) { // The bucket may keep any pack, so nothing can be said.
		return nil
	}
	if err != nil {
		return err
	}
	for _, v := range former {
		outdated = append(outdated, strings.TrimPrefix(v.Key, root))
	}
	return s.bucket.put(ctx, packKey(notesFolder, s.last, uuid.Zero), backup.Compress(s.noteOf(outdated)))
}

// packsView remembers the newest note. It is safe for concurrent use.
type packsView struct {
	mu       sync.Mutex
	lookedAt time.Time
	note     packsNote
	// noPacksMs follows the time at which an instance without recovery points has found none in the store; otherwise it is 0.
	noPacksMs int64
}

// Packed returns what the packs may still have of a table's partition. Points that were switched off leave theirs in the store.
func (s *Service) Packed(ctx context.Context, of kafka.TopicIDPartition) (keeper.Packed, error) {
	v := &s.packs
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.noPacksMs > 0 || time.Since(v.lookedAt) > s.deps.Settings.Interval {
		if err := s.lookAtPacks(ctx, v); err != nil {
			return keeper.Packed{}, err
		}
		v.lookedAt = time.Now()
	}
	table := v.note.Tables[of.TopicID.String()]
	from, hasPieces := table.From[of.Partition]
	if !hasPieces || v.noPacksMs > 0 {
		from = math.MaxInt64
	}
	return keeper.Packed{BeforeMs: max(table.BeforeMs, v.noPacksMs), FromOffset: from}, nil
}

func (s *Service) lookAtPacks(ctx context.Context, v *packsView) error {
	bucket := s.Bucket()
	nowMs := s.deps.Clock.Now().UnixMilli()
	v.noPacksMs = 0
	if p := s.points.Load(); p != nil {
		bucket = p.env.writersBucket()
	} else if oldest, err := bucket.oldest(ctx); err != nil {
		return err
	} else if oldest.id == 0 {
		v.noPacksMs = nowMs + 1
		return nil
	}
	notes, err := bucket.list(ctx, notesFolder)
	if err != nil || len(notes) == 0 {
		return err
	}
	var note packsNote
	if err := bucket.decode(ctx, notes[len(notes)-1], &note); err != nil {
		return err
	}
	v.note = note
	return nil
}
