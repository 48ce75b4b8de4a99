package errcode

import (
	"strings"
	"testing"
)

func TestEveryCodeIsDescribed(t *testing.T) {
	for c := UnknownServerError; c <= ControllerIdNotRegistered; c++ {
		if strings.HasPrefix(c.Name(), "UNKNOWN_ERROR_CODE_") || c.Message() == "" {
			t.Errorf("%d: got the name %q and the message %q, want both", c, c.Name(), c.Message())
		}
	}
}

func TestCodesAreDescribedAsInKafka(t *testing.T) {
	for c, want := range map[Code]struct {
		name      string
		retriable bool
	}{
		None:                   {"NONE", false},
		UnknownServerError:     {"UNKNOWN_SERVER_ERROR", false},
		NotLeaderOrFollower:    {"NOT_LEADER_OR_FOLLOWER", true},
		BrokerNotAvailable:     {"BROKER_NOT_AVAILABLE", false},
		ConcurrentTransactions: {"CONCURRENT_TRANSACTIONS", true},
		30000:                  {"UNKNOWN_ERROR_CODE_30000", false},
	} {
		if c.Name() != want.name || c.Retriable() != want.retriable {
			t.Errorf("%d: got %s and retriable %v, want %+v", c, c.Name(), c.Retriable(), want)
		}
	}
}
