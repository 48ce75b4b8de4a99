package remotestate

import (
	"cmp"
	"iter"
	"slices"
	"sort"

	"chancery.example/chancery.git/services/kafka/remotelog"
)

// fanout is the most entries or children that a node has.
const fanout = 32

// Segments is an immutable set of segments, sorted by start offset. The zero value is empty.
//
// Those that the shard's log lists are in a copy-on-write B-tree whose nodes summarize their subtrees, so that neither a change nor
// a pass visits every segment. Nodes are never merged: retention deletes in order, which empties them. Indexes stand for the others.
type Segments struct {
	root       *node
	indexes    []*remotelog.Index
	leftBehind LeftBehind
	compaction remotelog.CompactionState
}

// node has either entries or children, at least one.
type node struct {
	summary
	entries  []Entry
	children []*node
}

// Total is a number of segments and their size.
type Total struct{ Segments, Bytes int64 }

type summary struct {
	first          *remotelog.Segment
	count          int
	byState        [remotelog.DeleteFinished + 1]Total
	maxEndOffset   int64
	maxTimestampMs int64
	hasTxnIndex    bool
	// uniform means that all segments are finished copies within one leader epoch, without gaps or overlaps.
	uniform bool
}

func summaryOf(e Entry) summary {
	s := summary{
		first: e.Segment, count: 1, maxEndOffset: e.EndOffset, maxTimestampMs: e.MaxTimestampMs, hasTxnIndex: !e.TxnIndexEmpty,
		uniform: e.State == remotelog.CopyFinished && e.StartOffset <= e.EndOffset &&
			len(e.LeaderEpochs) == 1 && e.LeaderEpochs[0].StartOffset <= e.StartOffset,
	}
	if uint(e.State) < uint(len(s.byState)) {
		s.byState[e.State] = Total{1, int64(e.SizeBytes)}
	}
	return s
}

// epoch is the leader epoch of uniform segments.
func (s *summary) epoch() int32 { return s.first.LeaderEpochs[0].Epoch }

func (s *summary) extend(next summary) {
	if s.count == 0 {
		*s = next
		return
	}
	s.uniform = s.uniform && next.uniform && s.epoch() == next.epoch() && s.maxEndOffset+1 == next.first.StartOffset
	s.count += next.count
	for state, t := range next.byState {
		s.byState[state].Segments += t.Segments
		s.byState[state].Bytes += t.Bytes
	}
	s.maxEndOffset = max(s.maxEndOffset, next.maxEndOffset)
	s.maxTimestampMs = max(s.maxTimestampMs, next.maxTimestampMs)
	s.hasTxnIndex = s.hasTxnIndex || next.hasTxnIndex
}

func newLeaf(entries []Entry) *node {
	n := &node{entries: slices.Clone(entries)}
	for i := range entries {
		n.extend(summaryOf(entries[i]))
	}
	return n
}

func newBranch(children []*node) *node {
	n := &node{children: slices.Clone(children)}
	for _, child := range children {
		n.extend(child.summary)
	}
	return n
}

// pack spreads items evenly over as few nodes as hold them.
func pack[T any](items []T, newNode func([]T) *node) []*node {
	nodes := make([]*node, (len(items)+fanout-1)/fanout)
	for i := range nodes {
		size := len(items) / (len(nodes) - i)
		nodes[i] = newNode(items[:size])
		items = items[size:]
	}
	return nodes
}

func treeOf(nodes []*node) Segments {
	if len(nodes) == 0 {
		return Segments{}
	}
	for len(nodes) > 1 {
		nodes = pack(nodes, newBranch)
	}
	root := nodes[0]
	for len(root.children) == 1 {
		root = root.children[0]
	}
	return Segments{root: root}
}

func compareSegments(a, b *remotelog.Segment) int {
	if a.StartOffset != b.StartOffset {
		return cmp.Compare(a.StartOffset, b.StartOffset)
	}
	return cmp.Or(cmp.Compare(b.EndOffset, a.EndOffset), slices.Compare(a.ID[:], b.ID[:]))
}

func compareEntries(a, b Entry) int { return compareSegments(a.Segment, b.Segment) }

// SegmentsOf returns the set of the entries, which it sorts in place.
func SegmentsOf(entries []Entry) Segments {
	slices.SortFunc(entries, compareEntries)
	return treeOf(pack(entries, newLeaf))
}

// replace returns the set with one entry, or none, in the place of key.
func (s Segments) replace(key *remotelog.Segment, with ...Entry) Segments {
	if s.root == nil {
		return SegmentsOf(with)
	}
	return treeOf(s.root.replace(key, with))
}

func (n *node) replace(key *remotelog.Segment, with []Entry) []*node {
	if n.children == nil {
		at, found := slices.BinarySearchFunc(n.entries, Entry{Segment: key}, compareEntries)
		rest := n.entries[at:]
		if found {
			rest = rest[1:]
		}
		return pack(slices.Concat(n.entries[:at], with, rest), newLeaf)
	}
	at := sort.Search(len(n.children)-1, func(i int) bool { return compareSegments(n.children[i+1].first, key) > 0 })
	return pack(slices.Concat(n.children[:at], n.children[at].replace(key, with), n.children[at+1:]), newBranch)
}

// each yields the entries that match, and returns false if yield did. match must accept every subtree that has such an entry.
func (n *node) each(match func(summary) bool, yield func(Entry) bool) bool {
	if n == nil || !match(n.summary) {
		return true
	}
	for _, e := range n.entries {
		if match(summaryOf(e)) && !yield(e) {
			return false
		}
	}
	for _, child := range n.children {
		if !child.each(match, yield) {
			return false
		}
	}
	return true
}

func (s Segments) where(match func(summary) bool) iter.Seq[Entry] {
	return func(yield func(Entry) bool) { s.root.each(match, yield) }
}

// All returns the segments that are in no index, in order. Walk returns the others too.
func (s Segments) All() iter.Seq[Entry] { return s.where(func(summary) bool { return true }) }

// InState is All for one state.
func (s Segments) InState(state remotelog.SegmentState) iter.Seq[Entry] {
	return s.where(func(sum summary) bool { return sum.byState[state].Segments > 0 })
}

// Overlaps reports whether a finished copy, of any history, has an offset in [start, end).
func (s Segments) Overlaps(start, end int64) bool {
	for range s.where(func(sum summary) bool {
		return sum.byState[remotelog.CopyFinished].Segments > 0 && sum.first.StartOffset < end && sum.maxEndOffset >= start
	}) {
		return true
	}
	return slices.ContainsFunc(s.indexes, func(x *remotelog.Index) bool {
		return x.State == remotelog.CopyFinished && x.StartOffset < end && x.EndOffset >= start
	})
}

// IsEmpty reports whether there is neither a segment nor an index object.
func (s Segments) IsEmpty() bool { return s.root == nil && len(s.indexes) == 0 }

// Len returns the number of segments, indexed or not.
func (s Segments) Len() (count int) {
	if s.root != nil {
		count = s.root.count
	}
	for _, x := range s.indexes {
		count += x.Len()
	}
	return count
}

// Total counts the segments in one state, indexed or not.
func (s Segments) Total(state remotelog.SegmentState) (total Total) {
	if s.root != nil {
		total = s.root.byState[state]
	}
	for _, x := range s.indexes {
		if x.State == state {
			total.Segments += int64(x.Len())
			total.Bytes += x.SizeBytes
		}
	}
	return total
}
