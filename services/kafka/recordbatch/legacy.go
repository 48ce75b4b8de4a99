package recordbatch

import (
	"encoding/binary"
	"hash/crc32"
	"math"
	"slices"

	"chancery.example/chancery.git/services/kafka/errcode"
)

// message is an entry of the formats 0 and 1:
//
//	offset int64, length int32, CRC-32 of the rest, magic int8, attributes int8, timestamp int64 (format 1 only), key, value
//
// Key and value have an int32 length, -1 for null. The value of a compressed message holds further messages.
type message struct {
	offset, timestamp int64
	magic, attributes byte
	key, value        []byte
}

// takeMessage parses the first message and returns the bytes after it.
func takeMessage(p []byte) (m message, rest []byte, err error) {
	if len(p) < LogOverhead+minRecordOverhead || Header(p).Size() < LogOverhead+minRecordOverhead || Header(p).Size() > len(p) {
		return m, nil, errcode.CorruptMessage.Errorf("a message of format 0 or 1 is cut off")
	}
	p, rest = p[:Header(p).Size()], p[Header(p).Size():]
	m = message{offset: Header(p).BaseOffset(), timestamp: NoTimestamp, magic: p[offsetMagic], attributes: p[offsetMagic+1]}
	if m.magic > 1 || crc32.ChecksumIEEE(p[offsetMagic:]) != binary.BigEndian.Uint32(p[LogOverhead:]) {
		return m, nil, errcode.CorruptMessage.Errorf("the message at offset %d has a wrong checksum or format", m.offset)
	}
	p = p[offsetMagic+2:]
	if m.magic == 1 {
		m.timestamp = int64(binary.BigEndian.Uint64(p))
		p = p[8:]
	}
	var hasKey, hasValue bool
	m.key, p, hasKey = takeSized(p)
	m.value, p, hasValue = takeSized(p)
	if !hasKey || !hasValue || len(p) > 0 {
		return m, nil, errcode.CorruptMessage.Errorf("the key and value of the message at offset %d do not fit its length", m.offset)
	}
	return m, rest, nil
}

func takeSized(p []byte) (field, rest []byte, ok bool) {
	if len(p) < 4 {
		return nil, nil, false
	}
	n := int(int32(binary.BigEndian.Uint32(p)))
	p = p[4:]
	if n < 0 {
		return nil, p, true
	}
	if n > len(p) {
		return nil, nil, false
	}
	return p[:n], p[n:], true
}

// Upgrade turns one entry of format 0 or 1 into a batch with the same offsets, timestamps, keys, values and codec, and without a
// leader epoch. The same entry always gives the same batch. Limit bounds what it is decompressed to.
func (c *Codecs) Upgrade(entry []byte, limit int) ([]byte, error) {
	outer, rest, err := takeMessage(entry)
	if err != nil {
		return nil, err
	}
	if len(rest) > 0 {
		return nil, errcode.CorruptMessage.Errorf("%d bytes follow the message at offset %d", len(rest), outer.offset)
	}
	opts := NewOptions()
	opts.Codec = Compression(outer.attributes & attributeCompression)
	opts.Level = DefaultGzipLevel
	if opts.Codec == LZ4 {
		opts.Level = DefaultLZ4Level
	}
	if outer.magic == 1 && outer.attributes&attributeLogAppendTime != 0 {
		opts.AppendTimeMs = outer.timestamp
	}
	messages := []message{outer}
	if opts.Codec != None {
		messages, err = c.unwrap(outer, limit)
		if err != nil {
			return nil, err
		}
	}
	opts.BaseOffset = messages[0].offset
	b := NewBuilder(c, opts)
	for i, m := range messages {
		if m.offset < 0 || m.offset == math.MaxInt64 || i > 0 && m.offset <= messages[i-1].offset || m.offset-opts.BaseOffset >= math.MaxInt32 {
			return nil, errcode.CorruptMessage.Errorf("the offsets in the message at offset %d do not rise", outer.offset)
		}
		b.AppendAt(m.offset, m.timestamp, m.key, m.value)
	}
	return b.Build()
}

// unwrap returns the messages in a compressed one, with absolute offsets. There is at least one.
func (c *Codecs) unwrap(outer message, limit int) (messages []message, err error) {
	codec := Compression(outer.attributes & attributeCompression)
	compressed := outer.value
	if codec > LZ4 {
		return nil, errcode.CorruptMessage.Errorf("the message at offset %d has the codec %s, which its format lacks", outer.offset, codec)
	}
	if codec == LZ4 && outer.magic == 0 {
		compressed = mendLZ4Header(compressed)
	}
	body, err := c.Decompress(nil, codec, compressed, limit)
	if err != nil {
		return nil, err
	}
	for len(body) > 0 {
		var m message
		m, body, err = takeMessage(body)
		if err != nil {
			return nil, err
		}
		if m.attributes&attributeCompression != 0 {
			return nil, errcode.CorruptMessage.Errorf("the message at offset %d is compressed twice", outer.offset)
		}
		messages = append(messages, m)
	}
	if len(messages) == 0 {
		return nil, errcode.CorruptMessage.Errorf("the compressed message at offset %d is empty", outer.offset)
	}
	// In format 1 the inner offsets are relative, and the outer one is that of the last message.
	if outer.magic == 1 {
		base := outer.offset - messages[len(messages)-1].offset
		for i := range messages {
			messages[i].offset += base
		}
	}
	return messages, nil
}

// mendLZ4Header corrects a copy of a frame of format 0, in which Kafka computed the header's checksum over the wrong bytes.
func mendLZ4Header(frame []byte) []byte {
	end := 6
	if len(frame) > end && frame[4]&lz4ContentSize != 0 {
		end += 8
	}
	if len(frame) <= end {
		return frame
	}
	frame = slices.Clone(frame)
	frame[end] = byte(xxh32(frame[4:end]) >> 8)
	return frame
}
