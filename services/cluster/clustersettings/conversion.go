package clustersettings

import (
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

const convertedKey = "indexed"

// IsConverted reports whether __remote_log_metadata may be trimmed and refer to index objects. That is never taken back.
func IsConverted(image metadata.Reader) bool {
	return image.Config(metadata.ResourceSettings, storeResource)[convertedKey] != ""
}

// Converted returns the record that makes it so.
func Converted() metarecord.Record { return record(storeResource, convertedKey, new("true")) }
