package exactlyonce

import (
	"errors"
	"fmt"
)

// ErrLacking means that an output is right as far as it goes, but ends before an acknowledged input.
var ErrLacking = errors.New("it lacks an acknowledged input")

// Input is a record of the input, as it was acknowledged or as a result names it.
type Input struct {
	Partition int32
	Offset    int64
	Serial    int
}

// Inputs are in the order in which they were written.
type Inputs []Input

// ParseResult returns the input that a result names: "2 17 53" is record 53, at offset 17 of partition 2.
func ParseResult(value []byte) (in Input, err error) {
	if _, err := fmt.Sscan(string(value), &in.Partition, &in.Offset, &in.Serial); err != nil {
		return in, fmt.Errorf("%q is not a result: %w", value, err)
	}
	return in, nil
}

// Judge compares the committed output with the acknowledged input. The input has no markers, so the output must name each of its
// offsets once and in order. That also covers the records whose acknowledgement a crash has cut off.
func (fed Inputs) Judge(output Inputs) error {
	serials := map[int32][]int{}
	for _, got := range output {
		before := serials[got.Partition]
		if got.Offset != int64(len(before)) {
			return fmt.Errorf("it has offset %d of the input's partition %d where offset %d belongs", got.Offset, got.Partition, len(before))
		}
		if len(before) > 0 && got.Serial <= before[len(before)-1] {
			return fmt.Errorf("the input %+v follows the serial number %d", got, before[len(before)-1])
		}
		serials[got.Partition] = append(before, got.Serial)
	}
	var lacking error
	for _, want := range fed {
		got := serials[want.Partition]
		switch {
		case want.Offset >= int64(len(got)):
			lacking = fmt.Errorf("%w: %+v", ErrLacking, want)
		case got[want.Offset] != want.Serial:
			return fmt.Errorf("it has the serial number %d in place of the acknowledged input %+v", got[want.Offset], want)
		}
	}
	return lacking
}
