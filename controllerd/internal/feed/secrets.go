package feed

import (
	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/rpc/transport"
)

// message is a response, encoded once for the followers that authenticate clients and once for the rest. Without secrets in it the
// two share their bytes.
type message struct{ full, redacted transport.Encoded }

func (m message) encoded(withSecrets bool) transport.Encoded {
	if withSecrets {
		return m.full
	}
	return m.redacted
}

// needsSecrets reports whether a kind of follower authenticates clients.
func needsSecrets(kind controllerv1.ServiceKind) bool {
	return kind == controllerv1.ServiceKind_SERVICE_KIND_GATEWAY || kind == controllerv1.ServiceKind_SERVICE_KIND_CONTROLLER
}

// newMessage encodes a response. frames is the slice in it that holds the encoded records; it is overwritten.
func newMessage(response *controllerv1.FollowMetadataResponse, frames [][]byte, records []metarecord.Record) (message, error) {
	full, err := encode(response)
	if err != nil {
		return message{}, err
	}
	m := message{full, full}
	secret := false
	for i, r := range records {
		if substitute := redact(r); substitute != nil {
			frames[i] = metarecord.Encode(substitute)
			secret = true
		}
	}
	if secret {
		m.redacted, err = encode(response)
	}
	return m, err
}

// redact returns a record that takes the place, and so the offset, of one with a secret; nil for any other record.
func redact(r metarecord.Record) metarecord.Record {
	switch r := r.(type) {
	case *metarecord.UserScramCredentialRecord, *metarecord.RemoveUserScramCredentialRecord,
		*metarecord.DelegationTokenRecord, *metarecord.RemoveDelegationTokenRecord:
		return &metarecord.NoOpRecord{}
	case *metarecord.ConfigRecord:
		if r.ResourceType != int8(metadata.ResourceBroker) || r.Value == nil {
			return nil
		}
		if def := configdef.Lookup(configdef.BrokerResource, r.Name); def != nil && def.Sensitive() {
			// DescribeConfigs on a storage node still has to list the key.
			hidden := *r
			value := "[hidden]"
			hidden.Value = &value
			return &hidden
		}
	}
	return nil
}
