package clustersettings

import (
	"encoding/json"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/recovery"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

const (
	// storeResource does not come from the files.
	storeResource = "store"
	markerKey     = "marker"
)

// StoreMarker names the object by which tiering instances recognize the cluster's object store. Fields may only be added.
type StoreMarker struct {
	// ID is the incarnation id of the instance that wrote the object, and Prefix its rsm.config.prefix.
	ID     string `json:"id"`
	Prefix string `json:"prefix"`
	// Replaces is the id of the marker before it.
	Replaces string `json:"replaces,omitempty"`
	// RestoreEpoch ends the marker with the next restore, which may use a copy of the store.
	RestoreEpoch int32 `json:"restore_epoch"`
}

// StoreMarkerOf returns the cluster's marker, which is zero if it has none.
func StoreMarkerOf(image metadata.Reader) StoreMarker {
	var m StoreMarker
	err := json.Unmarshal([]byte(image.Config(metadata.ResourceSettings, storeResource)[markerKey]), &m)
	if err != nil || m.RestoreEpoch != metadata.RestoreEpoch(image) {
		return StoreMarker{}
	}
	return m
}

// Request asks the controller to record the marker. Only the metadata shows whether it has.
func (m StoreMarker) Request() *kmsg.IncrementalAlterConfigsRequest {
	text, _ := json.Marshal(m) // It has only strings and a number.
	return recovery.Request(recovery.MarkStore, string(text))
}

// DecideStoreMarker returns the records for such a request. Of two instances that ask at once, the first wins.
func DecideStoreMarker(image metadata.Reader, text string) ([]metarecord.Record, error) {
	var m StoreMarker
	if err := json.Unmarshal([]byte(text), &m); err != nil || m.ID == "" {
		return nil, errcode.InvalidRequest.Errorf("the object store's marker is %.100q, expected JSON with an id", text)
	}
	if m.Replaces != StoreMarkerOf(image).ID || m.RestoreEpoch != metadata.RestoreEpoch(image) {
		return nil, nil
	}
	return []metarecord.Record{record(storeResource, markerKey, &text)}, nil
}

// StorePrefix returns the rsm.config.prefix of a tiering instance, if it has declared its file.
func (c *Cluster) StorePrefix(instance int32) (string, bool) {
	for _, p := range c.processes.declared() {
		if p.Member == (metadata.Member{Kind: metadata.Tiering, ID: instance}) {
			return p.Compared["rsm.config.prefix"], true
		}
	}
	return "", false
}
