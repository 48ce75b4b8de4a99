package reports

import (
	"testing"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

func TestWhatANodeIgnoresIsReported(t *testing.T) {
	loader := metadata.NewLoader(metadata.Empty("cluster"))
	if err := loader.Add(0, 1, []metarecord.Record{
		&metarecord.RegisterControllerRecord{ControllerID: 101},
		&metarecord.RegisterControllerRecord{ControllerID: 1},
		&metarecord.RegisterBrokerRecord{BrokerID: 1},
		&metarecord.RegisterBrokerRecord{BrokerID: 2},
		&metarecord.RegisterServiceRecord{Kind: int8(metadata.Tiering), ID: 1},
		&metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceBroker), ResourceName: "1", Name: "max.connections", Value: new("10")},
		&metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceBroker), ResourceName: "2", Name: "max.connections", Value: new("20")},
	}); err != nil {
		t.Fatal(err)
	}
	image := loader.Take().Image()
	for _, c := range []struct {
		node, key string
		ignored   bool
	}{
		{"101", "max.connections", false},
		{"101", "listener.name.controller.ssl.keystore.location", false},
		{"101", "num.replica.fetchers", true},
		{"1", "num.replica.fetchers", false},
		{"1", "max.connections", false},
		{"2", "max.connections", true},
		{"1", "remote.log.manager.copy.max.bytes.per.second", false},
		{"2", "remote.log.manager.copy.max.bytes.per.second", true},
		{"", "remote.log.manager.copy.max.bytes.per.second", false},
		{"", "num.replica.fetchers", false},
	} {
		if reason := whyIgnored(image, c.node, c.key); (reason != "") != c.ignored {
			t.Errorf("%s of node %q: got the reason %q, want ignored=%t", c.key, c.node, reason, c.ignored)
		}
	}
}
