package churn

import (
	"bytes"
	"compress/gzip"
	"io"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	"chancery.example/chancery.git/services/testkit"
)

// This file reads pprof's profile.proto. To write the text form instead takes a process many seconds once its profile has every object.

// The numbers of the fields, by their messages.
const (
	profileSample, profileLocation, profileFunction, profileString = 2, 4, 5, 6

	sampleLocation, sampleValue = 1, 2
	locationID, locationLine    = 1, 4
	lineFunction                = 1
	functionID, functionName    = 1, 2
)

// sample has the functions of a stack, from the innermost.
type sample struct {
	stack  []string
	values []uint64
}

func readProfile(t *testing.T, compressed []byte) (samples []sample) {
	reader, err := gzip.NewReader(bytes.NewReader(compressed))
	testkit.Must(t, err)
	profile, err := io.ReadAll(reader)
	testkit.Must(t, err)
	texts := fields(t, profile, profileString)
	names := map[uint64]string{}
	for _, function := range fields(t, profile, profileFunction) {
		names[numbers(t, function, functionID)[0]] = string(texts[numbers(t, function, functionName)[0]])
	}
	frames := map[uint64][]string{}
	for _, location := range fields(t, profile, profileLocation) {
		id := numbers(t, location, locationID)[0]
		for _, line := range fields(t, location, locationLine) {
			frames[id] = append(frames[id], names[numbers(t, line, lineFunction)[0]])
		}
	}
	for _, encoded := range fields(t, profile, profileSample) {
		s := sample{values: numbers(t, encoded, sampleValue)}
		for _, id := range numbers(t, encoded, sampleLocation) {
			s.stack = append(s.stack, frames[id]...)
		}
		samples = append(samples, s)
	}
	return samples
}

// fields returns each value of a field, without its tag and length.
func fields(t *testing.T, message []byte, wanted protowire.Number) (values [][]byte) {
	for len(message) > 0 {
		number, kind, size := protowire.ConsumeField(message)
		testkit.Must(t, protowire.ParseError(size))
		value := message[protowire.SizeTag(number):size]
		if kind == protowire.BytesType {
			value, _ = protowire.ConsumeBytes(value)
		}
		if number == wanted {
			values = append(values, value)
		}
		message = message[size:]
	}
	return values
}

// numbers returns the values of an integer field, whether they are packed or not.
func numbers(t *testing.T, message []byte, wanted protowire.Number) (values []uint64) {
	for _, packed := range fields(t, message, wanted) {
		for len(packed) > 0 {
			value, size := protowire.ConsumeVarint(packed)
			testkit.Must(t, protowire.ParseError(size))
			values = append(values, value)
			packed = packed[size:]
		}
	}
	return values
}
