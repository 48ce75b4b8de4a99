package tieringclient

import (
	"context"

	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
)

// Presence is what the store has said of an offset's object.
type Presence int

const (
	// Unknown is neither a loss nor a proof.
	Unknown Presence = iota
	// Present means that the store has the object, with its segment's id and length.
	Present
	// Missing means that the object is gone, truncated or damaged. It is uploaded again, for which a replica must keep the records.
	Missing
)

// Confirmation says how much of a range of offsets the store has.
type Confirmation struct {
	// Offset is the end of the confirmed part: at least the range's first offset, and at most its end.
	Offset int64
	// Presence is Present if the whole range is confirmed. Otherwise it is that of Offset, and Reason says more.
	Presence Presence
	Reason   string
	// LocallyCleaned is the offset below which records may leave a disk only together; 0 for none.
	LocallyCleaned int64
}

// Confirm asks the owner whether the store has the objects of some offsets, waiting as Read does. A call that fails is Unknown.
// The owner asks the store each time. Shortly before the deadline it answers with the part that it has confirmed.
func (c *Client) Confirm(ctx context.Context, req *tieringv1.ConfirmRequest) Confirmation {
	var resp *tieringv1.ConfirmResponse
	err := c.ask(ctx, req.GetTopicId(), req.GetPartition(), func(ctx context.Context, to target) (err error) {
		req.MetadataOffset = to.metadataOffset
		resp, err = tieringv1.NewTieringClient(to.conn).Confirm(ctx, req)
		return err
	})
	if err != nil {
		return Confirmation{Offset: req.GetFromOffset(), Presence: Unknown, Reason: err.Error()}
	}
	answer := Confirmation{Offset: resp.GetConfirmedOffset(), Reason: resp.GetReason(), LocallyCleaned: resp.GetLocallyCleanedOffset()}
	switch resp.GetPresence() {
	case tieringv1.Presence_PRESENCE_PRESENT:
		answer.Presence = Present
	case tieringv1.Presence_PRESENCE_MISSING:
		answer.Presence = Missing
	default:
		answer.Presence = Unknown
	}
	return answer
}
