package points

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/uuid"
)

const (
	// maxChanges is how many parts may follow a snapshot. It bounds the requests that read a point, and how many points one lost
	// part takes with it.
	maxChanges = 64
	// partPieces is the number of pieces at which a part ends. A log counts as logWeight pieces, and is never split.
	partPieces = 1 << 20
	logWeight  = 8
	// maxPartBytes bounds what one part is decompressed to. An index has any number of parts.
	maxPartBytes = 1 << 30
)

// index names the objects that have a point's topics and logs: a snapshot, and what each point since then has changed.
type index struct {
	Snapshot []Piece `json:"snapshot,omitempty"`
	Changes  []Piece `json:"changes,omitempty"`
}

func (x index) parts() []Piece { return slices.Concat(x.Snapshot, x.Changes) }

// needsSnapshot reports whether the next point should begin a new index with a snapshot, instead of adding its changes. That is so if a part
// is missing, after maxChanges parts, or if an index with changes is older than the retention. The last rule lets packs expire: a sweep keeps
// every pack that any part names, even if a later part has removed its pieces.
func (x index) needsSnapshot(oldBefore ID, missing map[string]bool) bool {
	switch {
	case len(x.Snapshot) == 0 || anyIn(x.parts(), missing):
		return true
	case len(x.Changes) == 0:
		return false
	}
	return len(x.Changes) >= maxChanges || writtenBy(x.Snapshot[0]) < oldBefore
}

// anyIn reports whether a piece is in one of some objects.
func anyIn(pieces []Piece, keys map[string]bool) bool {
	return len(keys) > 0 && slices.ContainsFunc(pieces, func(p Piece) bool { return keys[p.Key] })
}

// diffPoints passes on the parts that turn the topics of one point into those of another. There is none if they are equal.
func diffPoints(from, to *Point, emit func(*tieringv1.IndexPart) error) error {
	b := newPartBuilder()
	b.diffDeleted(from.Deleted, to.Deleted)
	for _, old := range from.Topics {
		if !continues(&old, to.topic(old.Name)) {
			b.part.RemovedTopics = append(b.part.RemovedTopics, old.Name)
		}
	}
	for _, t := range to.Topics {
		old := from.topic(t.Name)
		isNew := !continues(old, &t)
		if isNew {
			old = new(Topic)
		}
		if isNew || !sameDescription(old, &t) {
			b.part.Topics = append(b.part.Topics, encodeTopic(&t))
		}
		for number := range t.Logs {
			switch l := &t.Logs[number]; {
			case number >= len(old.Logs):
				b.addLog(t.Name, number, new(Log), l)
			case !sameLog(&old.Logs[number], l):
				b.addLog(t.Name, number, &old.Logs[number], l)
			}
			if b.pieces < partPieces {
				continue
			}
			if err := emit(b.part); err != nil {
				return err
			}
			b = newPartBuilder()
		}
	}
	if proto.Size(b.part) == 0 {
		return nil
	}
	return emit(b.part)
}

// continues reports whether a topic can be stored as a change of an earlier one. Either may be nil.
func continues(old, t *Topic) bool {
	return old != nil && t != nil && old.ID == t.ID && len(old.Logs) <= len(t.Logs)
}

func sameDescription(a, b *Topic) bool {
	return a.Name == b.Name && a.ID == b.ID && a.Replicas == b.Replicas && a.Restoring == b.Restoring &&
		a.From.Equal(b.From) && a.To.Equal(b.To) && maps.Equal(a.Configs, b.Configs)
}

func sameLog(a, b *Log) bool {
	return a.Start == b.Start && a.Base == b.Base && a.End == b.End && a.LeaderEpoch == b.LeaderEpoch &&
		a.CleanedTo == b.CleanedTo && a.WholeBytes == b.WholeBytes && a.CompactedMirror == b.CompactedMirror &&
		a.CopiedFrom == b.CopiedFrom && a.Unfinished == b.Unfinished && slices.Equal(a.Epochs, b.Epochs) && slices.Equal(a.Pieces, b.Pieces)
}

func encodeTopic(t *Topic) *tieringv1.IndexedTopic {
	milliseconds := func(at time.Time) int64 {
		if at.IsZero() {
			return 0
		}
		return at.UnixMilli()
	}
	encoded := &tieringv1.IndexedTopic{
		Name: t.Name, Id: t.ID[:], Configs: map[string][]byte{}, Replicas: int32(t.Replicas), Restoring: t.Restoring,
		FromMs: milliseconds(t.From), ToMs: milliseconds(t.To),
	}
	for key, value := range t.Configs {
		encoded.Configs[key] = []byte(value)
	}
	return encoded
}

func decodeTopic(t *tieringv1.IndexedTopic) (Topic, error) {
	if len(t.GetId()) != len(uuid.Zero) {
		return Topic{}, fmt.Errorf("the id of topic %q has %d bytes", t.GetName(), len(t.GetId()))
	}
	decoded := Topic{
		Name: t.GetName(), ID: uuid.UUID(t.GetId()), Configs: map[string]string{}, Replicas: int(t.GetReplicas()),
		Restoring: t.GetRestoring(), From: ID(t.GetFromMs()).Time(), To: ID(t.GetToMs()).Time(),
	}
	for key, value := range t.GetConfigs() {
		decoded.Configs[key] = string(value)
	}
	return decoded, nil
}

// partBuilder fills one part.
type partBuilder struct {
	part *tieringv1.IndexPart
	// packs has the positions of the keys in the part.
	packs  map[string]uint32
	pieces int
}

func newPartBuilder() *partBuilder {
	return &partBuilder{part: new(tieringv1.IndexPart), packs: map[string]uint32{}}
}

func (b *partBuilder) diffDeleted(from, to []Topic) {
	for _, old := range from {
		if len(to) > 0 && sameDescription(&old, &to[0]) {
			to = to[1:]
		} else {
			b.part.ForgottenTopics = append(b.part.ForgottenTopics, old.ID[:])
		}
	}
	for _, t := range to {
		b.part.DeletedTopics = append(b.part.DeletedTopics, encodeTopic(&t))
	}
}

func (b *partBuilder) addLog(topic string, number int, old, l *Log) {
	change := &tieringv1.IndexedLog{
		Topic: topic, Partition: int32(number), StartOffset: l.Start, BaseOffset: l.Base, EndOffset: l.End,
		LeaderEpoch: l.LeaderEpoch, SameEpochs: slices.Equal(old.Epochs, l.Epochs),
		CleanedOffset: l.CleanedTo, WholeBytes: l.WholeBytes, CompactedMirror: l.CompactedMirror,
		UnfinishedSince: int64(l.Unfinished.Since), UnfinishedPurgedOffset: l.Unfinished.PurgedTo,
		CopiedFromOffset: l.CopiedFrom, Edits: b.diffPieces(old.Pieces, l.Pieces),
	}
	if !change.GetSameEpochs() {
		change.Epochs = storage.ProtoEpochs(l.Epochs)
	}
	b.part.Logs = append(b.part.Logs, change)
	b.pieces += logWeight
}

// diffPieces returns the edits that turn one list of pieces into another. Both are sorted by offset, so it walks through them as in a merge.
// Each stretch between two common pieces becomes an edit: from [a b c d] to [a x d], one edit replaces b and c by x.
func (b *partBuilder) diffPieces(from, to []Piece) (edits []*tieringv1.PieceEdit) {
	var i, j int
	ended := func() bool { return i == len(from) && j == len(to) }
	common := func() bool { return i < len(from) && j < len(to) && from[i] == to[j] }
	for !ended() {
		if common() {
			i++
			j++
			continue
		}
		firstRemoved := i
		firstAdded := j
		for !ended() && !common() {
			if j == len(to) || (i < len(from) && from[i].Next <= to[j].Next) {
				i++
			} else {
				j++
			}
		}
		edits = append(edits, b.edit(firstAdded, i-firstRemoved, to[firstAdded:j]))
	}
	return edits
}

func (b *partBuilder) edit(at, removed int, added []Piece) *tieringv1.PieceEdit {
	e := &tieringv1.PieceEdit{At: uint32(at), Removed: uint32(removed)}
	var offset int64
	for _, p := range added {
		pack, known := b.packs[p.Key]
		if !known {
			pack = uint32(len(b.packs))
			b.packs[p.Key] = pack
			b.part.Packs = append(b.part.Packs, p.Key)
		}
		e.Packs = append(e.Packs, pack)
		e.Positions = append(e.Positions, p.Position)
		e.Sizes = append(e.Sizes, p.Bytes)
		e.Checksums = append(e.Checksums, p.CRC32C)
		e.OffsetDeltas = append(e.OffsetDeltas, p.Next-offset)
		offset = p.Next
	}
	b.pieces += len(added)
	return e
}

// replay is the topics of a point while the parts of its index are applied. It owns their slices, and changes them in place.
type replay struct {
	topics  map[string]Topic
	deleted []Topic
}

func newReplay() *replay { return &replay{topics: map[string]Topic{}} }

func (r *replay) apply(part *tieringv1.IndexPart) error {
	for _, name := range part.GetRemovedTopics() {
		delete(r.topics, name)
	}
	for _, encoded := range part.GetTopics() {
		t, err := decodeTopic(encoded)
		if err != nil {
			return err
		}
		t.Logs = r.topics[t.Name].Logs
		r.topics[t.Name] = t
	}
	for _, change := range part.GetLogs() {
		if err := r.applyLog(change, part.GetPacks()); err != nil {
			return fmt.Errorf("%s-%d: %w", change.GetTopic(), change.GetPartition(), err)
		}
	}

	forgotten := map[string]bool{}
	for _, id := range part.GetForgottenTopics() {
		forgotten[string(id)] = true
	}
	r.deleted = slices.DeleteFunc(r.deleted, func(t Topic) bool { return forgotten[string(t.ID[:])] })
	for _, encoded := range part.GetDeletedTopics() {
		t, err := decodeTopic(encoded)
		if err != nil {
			return err
		}
		r.deleted = append(r.deleted, t)
	}
	return nil
}

func (r *replay) applyLog(change *tieringv1.IndexedLog, packs []string) error {
	t, known := r.topics[change.GetTopic()]
	number := int(change.GetPartition())
	if !known || number < 0 || number > len(t.Logs) {
		return errors.New("the index lacks its topic, or the partition before it")
	}
	if number == len(t.Logs) {
		t.Logs = append(t.Logs, Log{})
		r.topics[t.Name] = t
	}
	l := Log{
		Start: change.GetStartOffset(), Base: change.GetBaseOffset(), End: change.GetEndOffset(), LeaderEpoch: change.GetLeaderEpoch(),
		CleanedTo: change.GetCleanedOffset(), WholeBytes: change.GetWholeBytes(), CompactedMirror: change.GetCompactedMirror(),
		Unfinished: Unfinished{Since: ID(change.GetUnfinishedSince()), PurgedTo: change.GetUnfinishedPurgedOffset()},
		CopiedFrom: change.GetCopiedFromOffset(), Pieces: t.Logs[number].Pieces, Epochs: t.Logs[number].Epochs,
	}
	if !change.GetSameEpochs() {
		l.Epochs = storage.Epochs(change.GetEpochs())
	}
	for _, edit := range change.GetEdits() {
		pieces, err := applyEdit(l.Pieces, edit, packs)
		if err != nil {
			return err
		}
		l.Pieces = pieces
	}
	t.Logs[number] = l
	return nil
}

func applyEdit(pieces []Piece, e *tieringv1.PieceEdit, packs []string) ([]Piece, error) {
	count := len(e.GetPacks())
	if len(e.GetPositions()) != count || len(e.GetSizes()) != count || len(e.GetChecksums()) != count || len(e.GetOffsetDeltas()) != count {
		return nil, errors.New("the lists of an edit differ in length")
	}
	at := int(e.GetAt())
	end := at + int(e.GetRemoved())
	if end > len(pieces) {
		return nil, fmt.Errorf("an edit ends at piece %d of %d", end, len(pieces))
	}
	added := make([]Piece, count)
	var offset int64
	for i, pack := range e.GetPacks() {
		if int(pack) >= len(packs) {
			return nil, fmt.Errorf("a piece is in pack %d of %d", pack, len(packs))
		}
		offset += e.GetOffsetDeltas()[i]
		added[i] = Piece{Key: packs[pack], Position: e.GetPositions()[i], Bytes: e.GetSizes()[i], CRC32C: e.GetChecksums()[i], Next: offset}
	}
	// Pieces are most of a point's memory, so a list grows with only an eighth to spare, where append could double its capacity.
	length := len(pieces) - (end - at) + count
	if length > cap(pieces) || length < cap(pieces)/2 {
		resized := make([]Piece, 0, length+length/8)
		resized = append(resized, pieces[:at]...)
		resized = append(resized, added...)
		return append(resized, pieces[end:]...), nil
	}
	return slices.Replace(pieces, at, end, added...), nil
}

// finish hands the topics over to a point.
func (r *replay) finish(p *Point) {
	p.Topics = slices.SortedFunc(maps.Values(r.topics), compareTopics)
	p.Deleted = r.deleted
}

// encodePart returns the object of a part: its protobuf in gzip.
func encodePart(part *tieringv1.IndexPart) ([]byte, error) {
	plain, err := proto.Marshal(part)
	if err != nil {
		return nil, err
	}
	var out bytes.Buffer
	w, err := gzip.NewWriterLevel(&out, gzip.BestSpeed)
	if err != nil {
		return nil, err
	}
	if _, err := w.Write(plain); err != nil {
		return nil, err
	}
	err = w.Close()
	return out.Bytes(), err
}

func decodePart(data []byte) (*tieringv1.IndexPart, error) {
	r, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	plain, err := io.ReadAll(io.LimitReader(r, maxPartBytes+1))
	if err != nil {
		return nil, err
	}
	if len(plain) > maxPartBytes {
		return nil, fmt.Errorf("it has more than %d bytes", maxPartBytes)
	}
	part := new(tieringv1.IndexPart)
	err = proto.Unmarshal(plain, part)
	return part, err
}
