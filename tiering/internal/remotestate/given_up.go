package remotestate

import "chancery.example/chancery.git/services/kafka/remotelog"

// GivenUpBy is the BrokerID in the mark of a segment that was given up, and has not merely expired. No instance has that id, and
// nothing else reads the field.
const GivenUpBy = -2

// GivenUp returns an entry with that mark. The record is copied, because views share it.
func GivenUp(e Entry) Entry {
	e.Segment = new(*e.Segment)
	e.BrokerID = GivenUpBy
	return e
}

// IsGivenUp reports whether a segment is marked for deletion because its object is lost.
func IsGivenUp(e Entry) bool { return e.State == remotelog.DeleteStarted && e.BrokerID == GivenUpBy }
