package storagerpc

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/base/fdbudget"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// A node and its client on one machine share the machine's page cache. The client then gets the records of a fetch as open
// files (storage.FileRegion), which it forwards as it would for an in-process node; they do not pass through the streams at
// all. The files travel over a unix socket alongside the streams, between processes of the same user.
//
// A client that has such a channel says so in each fetch, with a number that identifies the expected files. The node passes the
// files first and then answers on the stream, with the file regions of each partition's records. If anything goes wrong, the
// records go over the stream instead.

const (
	// channelTokenBytes is the length of a channel's random token.
	channelTokenBytes = 16
	// minPassedBytes is the size of a partition's records below which passing a file costs more than it saves.
	minPassedBytes = 32 << 10
	// maxPassedFiles is how many files are passed for one fetch; the system's limit for one message is 253.
	maxPassedFiles = 64
	// passTimeout bounds both sending files and waiting for announced ones.
	passTimeout = 5 * time.Second
)

// passedRegion is where a partition's records are in the files that were passed for its fetch.
type passedRegion struct {
	file           int32
	offset, length int64
}

// errNoFiles means that the files of a fetch did not arrive.
var errNoFiles = errcode.NetworkException.Wrap(errors.New("the files passed by the storage node did not arrive"))

// fileChannel is a client's end: it receives files and keeps them for the fetches that expect them.
type fileChannel struct {
	token [channelTokenBytes]byte
	conn  passConn
	// budget counts the received files until they are closed.
	budget *fdbudget.Budget

	mu       sync.Mutex
	closed   bool
	next     uint64
	expected map[uint64]*expectedFiles
}

// expectedFiles are the files of one fetch.
type expectedFiles struct {
	files []passedFile
	came  chan struct{}
}

func newFileChannel(token [channelTokenBytes]byte, conn passConn, budget *fdbudget.Budget) *fileChannel {
	return &fileChannel{token: token, conn: conn, budget: budget, expected: map[uint64]*expectedFiles{}}
}

// alive reports whether there is a working channel.
func (c *fileChannel) alive() bool {
	if c == nil {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.closed
}

// expect returns a number for a fetch; 0 when no files are wanted now.
func (c *fileChannel) expect() uint64 {
	if c == nil || c.budget.Available(fdbudget.Pinned) < maxPassedFiles {
		return 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return 0
	}
	c.next++
	c.expected[c.next] = &expectedFiles{came: make(chan struct{})}
	return c.next
}

// forget closes a fetch's unclaimed files, including any that arrive later.
func (c *fileChannel) forget(id uint64) {
	if c == nil || id == 0 {
		return
	}
	c.mu.Lock()
	e := c.expected[id]
	delete(c.expected, id)
	c.mu.Unlock()
	if e != nil {
		c.drop(e.files)
	}
}

// claim returns a fetch's files, waiting briefly because they and their announcement arrive on different sockets.
func (c *fileChannel) claim(ctx context.Context, id uint64) ([]passedFile, error) {
	c.mu.Lock()
	e := c.expected[id]
	c.mu.Unlock()
	if e == nil {
		return nil, errNoFiles
	}
	t := time.NewTimer(passTimeout)
	defer t.Stop()
	select {
	case <-e.came:
	case <-t.C:
	case <-ctx.Done():
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	// However the wait has ended, the files now belong to the caller, or to receive if they are late, or close has dropped them.
	delete(c.expected, id)
	if e.files == nil || c.closed {
		return nil, errNoFiles
	}
	return e.files, nil
}

// receive receives files until the channel closes.
func (c *fileChannel) receive() {
	for {
		id, files, err := c.conn.receive()
		if err != nil {
			c.close()
			return
		}
		files = c.admit(files)
		c.mu.Lock()
		e := c.expected[id]
		known := e != nil && e.files == nil && !c.closed
		if known {
			e.files = files
			close(e.came)
		}
		c.mu.Unlock()
		if !known {
			c.drop(files)
		}
	}
}

// admit closes the files that exceed the budget, which concurrent fetches may have used up since expect. Their fetch
// then fails with a retriable error.
func (c *fileChannel) admit(files []passedFile) []passedFile {
	n := 0
	for n < len(files) && c.budget.Acquire(fdbudget.Pinned) {
		n++
	}
	for _, f := range files[n:] {
		_ = f.Close() // read-only
	}
	return files[:n]
}

func (c *fileChannel) drop(files []passedFile) {
	for _, f := range files {
		c.budget.Release(fdbudget.Pinned)
		_ = f.Close() // read-only
	}
}

// close closes the channel. Fetches waiting for files keep waiting until they time out, and are then retried.
func (c *fileChannel) close() {
	c.mu.Lock()
	c.closed = true
	left := c.expected
	c.expected = map[uint64]*expectedFiles{}
	c.mu.Unlock()
	_ = c.conn.Close() // what was not received is lost either way
	for _, e := range left {
		c.drop(e.files)
	}
}

// attach attaches the records in passed files to a result's partitions.
func (c *fileChannel) attach(ctx context.Context, id uint64, res *storage.FetchResult, regions map[int][]passedRegion) error {
	if len(regions) == 0 {
		c.forget(id)
		return nil
	}
	if c == nil {
		return errNoFiles
	}
	files, err := c.claim(ctx, id)
	if err != nil {
		return err
	}
	shared := make([]sharedFile, len(files))
	for i, f := range files {
		shared[i].file = f
		shared[i].channel = c
		shared[i].holds.Store(1)
	}
	defer func() {
		for i := range shared {
			shared[i].release()
		}
	}()
	for i, list := range regions {
		for _, r := range list {
			if r.file < 0 || int(r.file) >= len(files) || r.offset < 0 || r.length <= 0 || int64(int(r.length)) != r.length {
				return errNoFiles
			}
			s := &shared[r.file]
			s.holds.Add(1)
			res.Partitions[i].Records.Files = append(res.Partitions[i].Records.Files, storage.FileRegion{
				File: s.file, Offset: r.offset, Length: int(r.length), Done: s.release,
			})
		}
	}
	return nil
}

// sharedFile is a passed file shared by several regions of a result.
type sharedFile struct {
	file    passedFile
	channel *fileChannel
	holds   atomic.Int32
}

func (s *sharedFile) release() {
	if s.holds.Add(-1) == 0 {
		s.channel.drop([]passedFile{s.file})
	}
}
