package clustersettings

import (
	"chancery.example/chancery.git/services/cluster/metadata"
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
