package report

import (
	"encoding/json"
	"fmt"
	"slices"
)

// CrossZone lists the records that went between zones in the last minute, the heaviest flow first. It uses Topics, and needs
// Describe on each topic. A cluster without zones has no rows.
const CrossZone Kind[TopicsQuery, ZoneFlow] = "cross-zone-flows"

// Relays has a row for each tiering instance that takes part in the relay. It needs Describe on the cluster, and is not for tenants.
const Relays Kind[Query, Relay] = "relays"

// Relay is the relay of one tiering instance. Each text is an error, or empty if there is no such trouble.
type Relay struct {
	Instance int32  `json:"instance"`
	Zone     string `json:"zone"`
	// Suspended is why records cross zones directly.
	Suspended string `json:"suspended,omitempty"`
	// Undeleted is why old objects stay in the store, and KeptVersions why a versioned bucket keeps those that were deleted.
	Undeleted    string `json:"undeleted,omitempty"`
	KeptVersions string `json:"kept_versions,omitempty"`
}

// ZoneFlow is the traffic of one topic for one purpose between two zones. Zone is that of the process that made the calls.
type ZoneFlow struct {
	Topic          string      `json:"topic"`
	Purpose        ZonePurpose `json:"purpose"`
	Zone           string      `json:"zone"`
	PeerZone       string      `json:"peer_zone"`
	BytesPerSecond float64     `json:"bytes_per_second"`
}

// ZonePurpose says why records went between zones.
type ZonePurpose string

// The purposes.
const (
	// ZoneProduce is from a gateway to a leader, and ZoneReplication from a leader to its followers.
	ZoneProduce     ZonePurpose = "produce"
	ZoneReplication ZonePurpose = "replication"
	// ZoneConsume is from a replica to a gateway, and ZoneShare the same for a share group.
	ZoneConsume ZonePurpose = "consume"
	ZoneShare   ZonePurpose = "share"
	// ZoneClient is from a gateway to a consumer whose client.rack names another zone.
	ZoneClient ZonePurpose = "client"
	// ZoneCopy is from a leader to a tiering instance, and ZoneColdRead from such an instance to its reader.
	ZoneCopy     ZonePurpose = "copy"
	ZoneColdRead ZonePurpose = "cold_read"
	// ZoneMove fills a replica that is being added, and ZoneRepair replaces damaged records.
	ZoneMove   ZonePurpose = "move"
	ZoneRepair ZonePurpose = "repair"
	// ZoneInternal is the state that coordinators and tiering instances write and load.
	ZoneInternal ZonePurpose = "internal"
)

const billedPurposes = 7

// BilledPurposes are those that a tenant's clients cause, in the order of ZoneBytes. The others are the operator's.
func BilledPurposes() [billedPurposes]ZonePurpose {
	return [...]ZonePurpose{ZoneProduce, ZoneReplication, ZoneConsume, ZoneShare, ZoneClient, ZoneCopy, ZoneColdRead}
}

// BillIndex is the purpose's place in ZoneBytes, or -1 if it is not billed.
func (p ZonePurpose) BillIndex() int {
	all := BilledPurposes()
	return slices.Index(all[:], p)
}

// ZoneBytes has the bytes between zones for each of BilledPurposes. Its JSON is an object with those that are not zero.
type ZoneBytes [billedPurposes]int64

// Total is the sum over all purposes.
func (z ZoneBytes) Total() (sum int64) {
	for _, n := range z {
		sum += n
	}
	return sum
}

// ByPurpose returns the amounts that are not zero; nil if there are none.
func (z ZoneBytes) ByPurpose() (out map[string]int64) {
	for i, p := range BilledPurposes() {
		if z[i] != 0 {
			if out == nil {
				out = map[string]int64{}
			}
			out[string(p)] = z[i]
		}
	}
	return out
}

// Add adds amounts by purpose. It ignores the purposes of later releases.
func (z *ZoneBytes) Add(byPurpose map[string]int64) {
	for i, p := range BilledPurposes() {
		z[i] += byPurpose[string(p)]
	}
}

// MarshalJSON implements json.Marshaler.
func (z ZoneBytes) MarshalJSON() ([]byte, error) { return json.Marshal(z.ByPurpose()) }

// UnmarshalJSON implements json.Unmarshaler.
func (z *ZoneBytes) UnmarshalJSON(text []byte) error {
	var byPurpose map[string]int64
	if err := json.Unmarshal(text, &byPurpose); err != nil {
		return fmt.Errorf("bytes between zones: %w", err)
	}
	*z = ZoneBytes{}
	z.Add(byPurpose)
	return nil
}
