package controllerclient

import (
	"context"
	"math"
)

// firstAssignedID leaves the ids below it to operators.
const firstAssignedID = 1_000_000

// AllocateNodeID returns a new id for a gateway, coordinator or tiering instance.
//
// The id is the number of a block of producer ids. Controllers of every release issue each block once, across failovers too, so
// an instance that was cut off and forgotten never finds its id reused.
func (c *Client) AllocateNodeID(ctx context.Context) (int32, error) {
	start, end, err := allocateProducerIDs(ctx, c.Handle)
	if err != nil {
		return 0, err
	}
	block := start / (end - start)
	return firstAssignedID + int32(block%(math.MaxInt32-firstAssignedID)), nil
}
