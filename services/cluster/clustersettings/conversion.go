package clustersettings

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/recovery"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

// Convert is the action of a tiering instance's recovery.Request.
const Convert = "convert"

const convertedKey = "indexed"

// IsConverted reports whether __remote_log_metadata may be trimmed and refer to index objects. That is never taken back.
func IsConverted(image metadata.Reader) bool {
	return image.Config(metadata.ResourceSettings, storeResource)[convertedKey] != ""
}

// Converted returns the record that makes it so.
func Converted() metarecord.Record { return record(storeResource, convertedKey, new("true")) }

// ConvertRequest asks the controller for that record. Only the metadata shows whether it was written.
func ConvertRequest() *kmsg.IncrementalAlterConfigsRequest {
	return recovery.Request(Convert, storeResource)
}

// DecideConversion returns the records for such a request.
func DecideConversion(image metadata.Reader) []metarecord.Record {
	if IsConverted(image) {
		return nil
	}
	return []metarecord.Record{Converted()}
}
