package tenant

import (
	"errors"
	"strconv"
	"strings"
)

// The defaults for a tenant's new topics. The cluster has settings of the same names, which apply where the tenant has none.
const (
	TieredKey              = "log.remote.storage.enable"
	LocalRetentionMsKey    = "log.local.retention.ms"
	LocalRetentionBytesKey = "log.local.retention.bytes"
)

// TieringDefaults is how a tenant's new topics use tiered storage, unless they say so themselves.
type TieringDefaults struct {
	// Enable is nil if the cluster's setting applies.
	Enable *bool
	// LocalRetention has the limits that are set, as configs of a topic.
	LocalRetention map[string]string
}

func (t *TieringDefaults) set(key, value string) error {
	if key == TieredKey {
		if value != "true" && value != "false" {
			return errors.New("expected true or false")
		}
		t.Enable = new(value == "true")
		return nil
	}
	n, err := strconv.ParseInt(value, 10, 64)
	if err != nil || n < -2 {
		return errors.New("expected a limit from 0 on, or -2 for the topic's whole retention")
	}
	if t.LocalRetention == nil {
		t.LocalRetention = map[string]string{}
	}
	t.LocalRetention[strings.TrimPrefix(key, "log.")] = strconv.FormatInt(n, 10)
	return nil
}
