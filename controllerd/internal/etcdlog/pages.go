package etcdlog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"os"
)

// The layout of bbolt's file. Numbers have the machine's byte order.
const (
	pageHeaderBytes = 16 // id, flags, number of elements, number of further pages
	elementBytes    = 16
	metaBytes       = 64 // magic, version, page size, flags, root, sequence, free list, number of pages, transaction, checksum
	bucketBytes     = 16 // root, sequence; an inline page follows if root is 0
	branchPage      = 1
	leafPage        = 2
	bucketElement   = 1
	minPageBytes    = 512
	maxPageBytes    = 1 << 20
)

var native = binary.NativeEndian

// pageWalk reads etcd's database without trusting it. bbolt maps the file and follows its pointers unchecked, partly on goroutines
// of its own, so damage there ends in a fault that nothing can recover from.
type pageWalk struct {
	file             io.ReaderAt
	pageBytes, pages uint64
	seen             map[uint64]bool
	visit            func(bucket string, key, value []byte) error
}

// walkPages checks the structure of a database, and visits its keys.
func walkPages(file io.ReaderAt, size int64, visit func(bucket string, key, value []byte) error) error {
	// The newer of two meta pages counts, and a crash may have torn either. A meta page has the page size at byte 8, the root page at 16,
	// the number of pages at 40, and the transaction's number at 48.
	meta := readMeta(file, 0)
	pageBytes := uint64(os.Getpagesize())
	if meta != nil {
		pageBytes = uint64(native.Uint32(meta[8:]))
	}
	if second := readMeta(file, pageBytes); second != nil && (meta == nil || native.Uint64(second[48:]) > native.Uint64(meta[48:])) {
		meta = second
	}
	if meta == nil || pageBytes < minPageBytes || pageBytes > maxPageBytes {
		return errors.New("it has no valid header")
	}
	w := pageWalk{file: file, pageBytes: pageBytes, pages: native.Uint64(meta[40:]), seen: map[uint64]bool{0: true, 1: true}, visit: visit}
	if w.pages > uint64(size)/pageBytes {
		return fmt.Errorf("it has %d bytes, too few for its %d pages", size, w.pages)
	}
	return w.page("", native.Uint64(meta[16:]), nil, nil)
}

// readMeta returns nil if there is no valid meta page at a position.
func readMeta(file io.ReaderAt, position uint64) []byte {
	meta := make([]byte, metaBytes)
	sum := fnv.New64a()
	_, err := file.ReadAt(meta, int64(position+pageHeaderBytes))
	sum.Write(meta[:metaBytes-8])
	if err != nil || sum.Sum64() != native.Uint64(meta[metaBytes-8:]) {
		return nil
	}
	return meta
}

// page walks a subtree, whose keys must be at least low and, unless that is nil, below high.
func (w *pageWalk) page(bucket string, id uint64, low, high []byte) error {
	if id >= w.pages {
		return fmt.Errorf("page %d is beyond the end", id)
	}
	var header [pageHeaderBytes]byte
	if _, err := w.file.ReadAt(header[:], int64(id*w.pageBytes)); err != nil {
		return err
	}
	span := 1 + uint64(native.Uint32(header[12:]))
	if native.Uint64(header[:]) != id || id+span > w.pages {
		return fmt.Errorf("page %d has a wrong header", id)
	}
	for i := range span {
		if w.seen[id+i] {
			return fmt.Errorf("page %d is used twice", id+i)
		}
		w.seen[id+i] = true
	}
	data := make([]byte, span*w.pageBytes)
	if _, err := w.file.ReadAt(data, int64(id*w.pageBytes)); err != nil {
		return err
	}
	return w.elements(bucket, data, low, high)
}

type element struct {
	key, value []byte
	// child is the page below an element of a branch.
	child    uint64
	isBucket bool
}

func (w *pageWalk) elements(bucket string, page, low, high []byte) error {
	list, isBranch, err := parseElements(page)
	for i := 0; err == nil && i < len(list); i++ {
		e := list[i]
		next := high
		if i+1 < len(list) {
			next = list[i+1].key
		}
		switch {
		case bytes.Compare(e.key, low) < 0 || next != nil && bytes.Compare(e.key, next) >= 0:
			err = fmt.Errorf("the keys of page %d are out of order", native.Uint64(page))
		case isBranch:
			err = w.page(bucket, e.child, e.key, next)
		case e.isBucket != (bucket == "") || e.isBucket && len(e.value) < bucketBytes: // etcd has buckets at the top, and only there.
			err = fmt.Errorf("page %d has a malformed bucket", native.Uint64(page))
		case !e.isBucket:
			err = w.visit(bucket, e.key, e.value)
		case native.Uint64(e.value) == 0:
			err = w.elements(string(e.key), e.value[bucketBytes:], nil, nil)
		default:
			err = w.page(string(e.key), native.Uint64(e.value), nil, nil)
		}
	}
	return err
}

func parseElements(page []byte) (list []element, isBranch bool, _ error) {
	if len(page) < pageHeaderBytes {
		return nil, false, errors.New("a bucket is cut short")
	}
	malformed := fmt.Errorf("page %d is malformed", native.Uint64(page))
	kind := native.Uint16(page[8:])
	count := int(native.Uint16(page[10:]))
	isBranch = kind == branchPage
	if !isBranch && kind != leafPage || isBranch && count == 0 || pageHeaderBytes+count*elementBytes > len(page) {
		return nil, false, malformed
	}
	for i := range count {
		rest := page[pageHeaderBytes+i*elementBytes:]
		field := func(n int) uint64 { return uint64(native.Uint32(rest[4*n:])) }
		e := element{isBucket: field(0)&bucketElement != 0}
		at := field(1)
		keyBytes := field(2)
		valueBytes := field(3)
		if isBranch {
			e = element{child: native.Uint64(rest[8:])}
			at = field(0)
			keyBytes = field(1)
			valueBytes = 0
		}
		if keyBytes == 0 || at+keyBytes+valueBytes > uint64(len(rest)) {
			return nil, false, malformed
		}
		e.key = rest[at : at+keyBytes]
		e.value = rest[at+keyBytes : at+keyBytes+valueBytes]
		list = append(list, e)
	}
	return list, isBranch, nil
}
