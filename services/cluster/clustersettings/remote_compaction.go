package clustersettings

import (
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

const remoteCompactionKey = "compacted"

// HasChosenRemoteCompaction reports whether a user has ever made a topic of the cluster both compacted and tiered.
func HasChosenRemoteCompaction(image metadata.Reader) bool {
	return image.Config(metadata.ResourceSettings, storeResource)[remoteCompactionKey] != ""
}

// RemoteCompactionChosen returns the record that notes it.
func RemoteCompactionChosen() metarecord.Record {
	return record(storeResource, remoteCompactionKey, new("true"))
}

// NoteRemoteCompaction returns the record that must accompany the cluster's first topic whose stored configs make it compacted and tiered.
func NoteRemoteCompaction(image metadata.Reader, stored map[string]string) []metarecord.Record {
	if !configdef.AsksForRemoteCompaction(stored) || HasChosenRemoteCompaction(image) {
		return nil
	}
	return []metarecord.Record{RemoteCompactionChosen()}
}
