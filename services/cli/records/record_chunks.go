package records

import (
	"errors"
	"io"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/base/workers"
)

// This file turns the input of 'chancery produce' into records on all cores, in the order of the input.

// chunkPieces bounds the pieces that a core takes at a time.
const chunkPieces = 256

var errNotWanted = errors.New("no more input is wanted")

// takePiece gets a piece of input with the record that it stands for, which may be nil, or with the reason why it is none.
type takePiece func(piece []byte, r *kgo.Record, err error) error

type parsedPiece struct {
	text   []byte
	record *kgo.Record
	err    error
}

// records calls each for every piece of input, until that fails. An error in reading comes after all the pieces before it. After a
// failure, one more read of the input may be under way.
func (p *recordReader) records(in io.Reader, each takePiece) error {
	var readErr error
	chunks := func(yield func([]parsedPiece, int) bool) {
		c := &chunker{in: in, yield: yield}
		readErr = p.pieces(c, func(piece []byte) error { return c.add(parsedPiece{text: piece, err: p.detect(piece)}) })
		c.flush()
	}
	for chunk := range workers.InOrder(chunks, p.parse) {
		for _, piece := range chunk {
			if err := each(piece.text, piece.record, piece.err); err != nil {
				return err
			}
		}
	}
	return readErr
}

func (p *recordReader) parse(chunk []parsedPiece) {
	for i := range chunk {
		if piece := &chunk[i]; piece.err == nil {
			piece.record, piece.err = p.record(piece.text)
		}
	}
}

// chunker collects the pieces that are cut from what it reads. It passes them on before each read, so no piece waits for more input.
type chunker struct {
	in    io.Reader
	yield func(chunk []parsedPiece, bytes int) bool
	chunk []parsedPiece
	bytes int
	// err is set once yield has returned false.
	err error
}

func (c *chunker) Read(b []byte) (int, error) {
	c.flush()
	if c.err != nil {
		return 0, c.err
	}
	return c.in.Read(b)
}

func (c *chunker) add(piece parsedPiece) error {
	c.chunk = append(c.chunk, piece)
	c.bytes += len(piece.text)
	if len(c.chunk) == chunkPieces {
		c.flush()
	}
	return c.err
}

func (c *chunker) flush() {
	if c.err != nil || len(c.chunk) == 0 {
		return
	}
	if !c.yield(c.chunk, c.bytes) {
		c.err = errNotWanted
	}
	c.chunk = make([]parsedPiece, 0, len(c.chunk))
	c.bytes = 0
}
