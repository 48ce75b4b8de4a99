package inspect

import (
	"cmp"
	"context"
	"fmt"
	"path"

	"chancery.example/chancery.git/services/extensions/recovery"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentobject"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

const (
	// readsToTrust is how many faults of one kind a read must confirm before the listing alone is believed. Without that limit, an
	// emptied bucket would cost a request for each segment.
	readsToTrust = 8
	// maxFollowed bounds the reads that find out how far a fault reaches which the listing does not show.
	maxFollowed = 64
)

// Judge says whether the objects of one partition's segments can be read. The continuous check, fsck and the check of a recovery point
// all ask it, in the order of the offsets. It lists each folder once, so the segments must have been copied before the first question.
//
// An object that the store refuses to read counts as missing only if a complete listing lacks its key, and otherwise as unreadable. Some
// stores answer 403 for a missing object.
type Judge struct {
	Reader
	// Prefix is the current rsm.config.prefix.
	Prefix string
	Moves  recovery.Moves
	Plan

	sample  Sample
	folders map[string]folder
	// agreed counts the reads that have found what the listing had shown; it is negative after one that has not.
	agreed map[report.FaultKind]int
	// follows is set behind a fault that the listing does not show.
	follows    bool
	followed   int
	seenLiving bool
	// readAhead is set if the current segment has been read whole already.
	readAhead *wholeRead
}

// wholeRead is the result of Verify.
type wholeRead struct {
	part Part
	err  error
}

// folder is a complete listing, by key, or the reason why there is none.
type folder struct {
	objects map[string]listed
	err     error
}

type listed struct {
	sizeBytes int64
	class     string
}

// Observation is what a Judge has seen of an object.
type Observation struct {
	// Err is nil if nothing speaks against the object. KindOf tells a fault from the lack of an answer.
	Err error
	// At is zero if the metadata does not say where the object is.
	At Location
	// Listed means that the listing has the object, with ListedBytes.
	Listed      bool
	ListedBytes int64
	// Hidden means that only a read of Part shows the fault.
	Hidden bool
	Part   Part
}

// Location is where a finished copy's object is, and how large it should be.
type Location struct {
	Key   string
	Bytes int64
	// prefix is the one that the copy has recorded.
	prefix string
}

// Locate makes no request.
func (r Reader) Locate(e *remotestate.Entry) (Location, error) {
	custom, err := segmentobject.DecodeCustom(e.CustomMetadata)
	if err != nil {
		return Location{}, err
	}
	key, err := r.Store.ObjectKey(keeper.SegmentMetadata(e))
	return Location{Key: key, Bytes: int64(e.SizeBytes) + int64(custom.TailBytes), prefix: custom.Prefix}, err
}

// Shown returns what a listing has against an object. Only a read makes that a fault.
func (l Location) Shown(isListed bool, sizeBytes int64, class string) error {
	switch {
	case !isListed:
		return &objectstore.Error{Kind: objectstore.ErrNotFound, Op: "list", Key: l.Key}
	case sizeBytes != l.Bytes:
		wrongSize := fmt.Errorf("the object has %d bytes, expected %d", sizeBytes, l.Bytes)
		return &objectstore.Error{Kind: objectstore.ErrCorrupt, Op: "list", Key: l.Key, Err: wrongSize}
	case blob.IsArchiveClass(class):
		return &objectstore.Error{Kind: objectstore.ErrArchived, Op: "list", Key: l.Key}
	}
	return nil
}

// Head asks for an object without reading it, which leaves it in its access tier. It returns the storage class, and false if there is a
// reason to read the object.
func (r Reader) Head(ctx context.Context, at Location) (class string, looksRight bool) {
	info, err := r.Store.Objects(objectstore.ForSegments).Head(ctx, at.Key)
	if err != nil || info.InArchiveTier {
		return "", false
	}
	return info.StorageClass, at.Shown(true, info.Bytes, info.StorageClass) == nil
}

// UseListing saves the judge the listing of some folders. It takes all their objects, by key.
func (j *Judge) UseListing(objects map[string]objectstore.Object) {
	j.prepare()
	for key, o := range objects {
		name, _ := path.Split(key)
		if j.folders[name].objects == nil {
			j.folders[name] = folder{objects: map[string]listed{}}
		}
		j.folders[name].objects[key] = listed{o.SizeBytes, o.StorageClass}
	}
}

func (j *Judge) prepare() {
	if j.folders == nil {
		j.folders = map[string]folder{}
		j.agreed = map[report.FaultKind]int{}
	}
}

// Segment compares a finished copy with the listing, and reads it if there is a reason to.
func (j *Judge) Segment(ctx context.Context, e *remotestate.Entry) Observation {
	j.prepare()
	var v Observation
	v.Err = j.look(ctx, e, &v)
	j.follows = v.Hidden
	j.seenLiving = j.seenLiving || e.State == remotelog.CopyFinished
	return v
}

// look returns what is wrong with a segment's object, and fills v in. It compares the object with the listing first. It then reads a part
// of the object if that is in doubt, or has its turn in the sample.
func (j *Judge) look(ctx context.Context, e *remotestate.Entry, v *Observation) error {
	at, err := j.Locate(e)
	if err != nil {
		return err
	}
	v.At = at
	objects, err := j.list(ctx, at)
	if err != nil {
		return err
	}
	object, isListed := objects[at.Key]
	v.Listed = isListed
	v.ListedBytes = object.sizeBytes
	shown := at.Shown(isListed, object.sizeBytes, object.class)
	if objects != nil && shown != nil {
		if err := j.corroborate(ctx, e, shown); err != nil {
			return err
		}
	}
	part, ok := j.partInDoubt(e)
	if !ok {
		part, ok = j.routinePart(ctx, e, at, object.class, objects != nil)
	}
	if !ok {
		return nil
	}
	read := j.readAhead
	if read == nil {
		read = new(wholeRead)
		read.part, read.err = j.Verify(ctx, keeper.SegmentMetadata(e), part)
	}
	v.Part = read.part
	v.Hidden = KindOf(read.err) != ""
	return read.err
}

// list returns the objects in the folder of a key. They are nil if the right to list ends with the current prefix.
func (j *Judge) list(ctx context.Context, at Location) (map[string]listed, error) {
	name, _ := path.Split(at.Key)
	f, known := j.folders[name]
	if known {
		return f.objects, f.err
	}
	objects := map[string]listed{}
	err := j.Store.ListObjects(ctx, objectstore.Scope{Folder: name}, func(o objectstore.Object) error {
		objects[o.Key] = listed{o.SizeBytes, o.StorageClass}
		return nil
	})
	switch {
	case err == nil:
		f.objects = objects
	case objectstore.IsRefusal(err) && j.Moves.Resolve(at.prefix) != j.Prefix:
	case KindOf(err) != "": // It must not pass for the fault of an object.
		f.err = fmt.Errorf("their folder cannot be listed: %s", err.Error())
	default:
		f.err = fmt.Errorf("their folder cannot be listed: %w", err)
	}
	j.folders[name] = f
	return f.objects, f.err
}

// corroborate checks a fault that the listing shows by reading the object's footer. It returns nil if that read works.
func (j *Judge) corroborate(ctx context.Context, e *remotestate.Entry, shown error) error {
	kind := KindOf(shown)
	mustRead := j.Thorough && kind.IsLoss()
	if j.agreed[kind] >= readsToTrust && !mustRead {
		return shown
	}
	_, err := j.Verify(ctx, keeper.SegmentMetadata(e), Footer)
	if kind == report.ObjectMissing && objectstore.MayHideAbsence(err) {
		err = shown
	}
	if err == nil {
		j.agreed[kind] = -1
	} else if j.agreed[kind] >= 0 && KindOf(err) != "" {
		j.agreed[kind]++
	}
	return err
}

// partInDoubt returns what to read of a segment, whatever that costs.
func (j *Judge) partInDoubt(e *remotestate.Entry) (Part, bool) {
	if j.ReadsAll {
		return Whole, true
	}
	if part, ok := j.Suspects[e.ID]; ok {
		return part, true
	}
	if !j.follows || j.followed >= maxFollowed {
		return 0, false
	}
	j.followed++
	if block, ok := j.sample.block(e); ok {
		return block, true
	}
	return Footer, true
}

// routinePart returns what to read of a segment that nothing speaks against. That depends on what a read costs in its storage class.
func (j *Judge) routinePart(ctx context.Context, e *remotestate.Entry, at Location, class string, hasListing bool) (Part, bool) {
	isOldest := !j.seenLiving && e.State == remotelog.CopyFinished // A lifecycle rule reaches that one first.
	_, isSampled := j.sample.turn(e.ID)
	_, hasDailyTurn := Sample{j.Round, max(1, j.RoundsPerDay)}.turn(e.ID)
	isDue := isOldest || isSampled || (hasDailyTurn && !hasListing)
	if !isDue {
		return 0, false
	}
	if !hasListing || readingRaisesPrice(class, at.Bytes) {
		named, looksRight := j.Head(ctx, at)
		if !looksRight {
			return Footer, true
		}
		class = cmp.Or(class, named)
	}
	if readingRaisesPrice(class, at.Bytes) {
		return 0, false
	}
	if block, ok := j.sample.thinnedFor(class).block(e); ok {
		return block, true
	}
	return Footer, isOldest
}
