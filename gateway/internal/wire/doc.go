// Package wire encodes and decodes the frames and headers of Kafka's protocol.
//
// It owns framing, header parsing, bounded reading of primitive fields and Message, a response made of bytes and of
// record batches that are never copied; it must never know what a request means, nor do IO.
package wire
