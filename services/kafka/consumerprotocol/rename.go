// Package consumerprotocol renames the topics in the bytes that the consumers of a classic group exchange.
//
// It copies all else as it is, so that an assignor's own data and the fields of later versions survive. Bytes that are no subscription
// or assignment are returned unchanged.
package consumerprotocol

import (
	"encoding/binary"
	"math"

	"github.com/twmb/franz-go/pkg/kbin"
)

// Type is the protocol type of the groups whose members use this format.
const Type = "consumer"

// RenameSubscription renames the topics that a member subscribes to, and those of which it owns partitions.
func RenameSubscription(subscription []byte, rename func(string) string) []byte {
	c := copier{in: kbin.Reader{Src: subscription}, rename: rename}
	version := c.version()
	for range c.length() {
		c.topic()
	}
	c.out = kbin.AppendNullableBytes(c.out, c.in.NullableBytes())
	if version >= 1 {
		c.partitions()
	}
	return c.finish(subscription)
}

// RenameAssignment renames the topics of a member's partitions, and leaves out those that are renamed to the empty string.
func RenameAssignment(assignment []byte, rename func(string) string) []byte {
	c := copier{in: kbin.Reader{Src: assignment}, rename: rename}
	c.version()
	c.partitions()
	return c.finish(assignment)
}

type copier struct {
	in      kbin.Reader
	out     []byte
	rename  func(string) string
	tooLong bool
}

func (c *copier) version() int16 {
	version := c.in.Int16()
	c.out = kbin.AppendInt16(c.out, version)
	return version
}

// length copies that of an array. The reader refuses one that is longer than its remaining bytes.
func (c *copier) length() int32 {
	n := c.in.ArrayLen()
	c.out = kbin.AppendInt32(c.out, n)
	return n
}

// topic returns the new name.
func (c *copier) topic() string {
	name := c.in.String()
	if !c.in.Ok() {
		return ""
	}
	name = c.rename(name)
	c.tooLong = c.tooLong || len(name) > math.MaxInt16
	c.out = kbin.AppendString(c.out, name)
	return name
}

func (c *copier) partitions() {
	const partitionBytes = 4
	lengthAt := len(c.out)
	kept := c.length()
	for range kept {
		topicAt := len(c.out)
		name := c.topic()
		if !c.in.Ok() {
			return
		}
		n := c.length()
		c.out = append(c.out, c.in.Span(partitionBytes*int(max(n, 0)))...)
		if name == "" {
			c.out = c.out[:topicAt]
			kept--
		}
	}
	binary.BigEndian.PutUint32(c.out[lengthAt:], uint32(kept))
}

func (c *copier) finish(original []byte) []byte {
	if !c.in.Ok() || c.tooLong {
		return original
	}
	return append(c.out, c.in.Src...)
}
