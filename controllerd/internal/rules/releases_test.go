package rules

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/configcheck"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

const wayToUpgrade = "upgrade all processes to 1.1 first, or stop the whole cluster"

func (w *world) registerVersion(id int32, version string) error {
	incarnation := uuid.Random()
	d, err := w.m.RegisterService(&controllerv1.RegisterServiceRequest{Kind: gatewayKind, Id: id, IncarnationId: incarnation[:], Version: version})
	w.apply(d)
	return err
}

// declareSetup makes a storage node's declaration.
func (w *world) declareSetup(id int32, setup *report.Setup) {
	w.t.Helper()
	w.declareFile(id, clustersettings.File{Setup: setup})
}

func (w *world) declareFile(id int32, declared clustersettings.File) {
	w.t.Helper()
	file, _ := json.Marshal(declared)
	d, err := w.m.DeclareSettings(&controllerv1.DeclareSettingsRequest{
		Kind: controllerv1.ServiceKind_SERVICE_KIND_STORAGE, Id: id, IncarnationId: w.m.image.Broker(id).IncarnationID[:], File: file,
	})
	if err != nil {
		w.t.Fatal(err)
	}
	w.apply(d)
}

func wantText(t *testing.T, got any, want string) {
	t.Helper()
	if err, _ := got.(error); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want a refusal with %q", got, want)
	}
}

func TestAnOlderServiceIsRefused(t *testing.T) {
	w := newWorld(t, nil)
	wantText(t, w.registerVersion(1, "1.0.0"), wayToUpgrade)

	w.apply(Decision{Records: []metarecord.Record{&metarecord.RegisterServiceRecord{Kind: int8(metadata.Gateway), ID: 1, Epoch: 7, Version: "1.0.0"}}})
	_, err := w.m.ServiceHeartbeat(&controllerv1.ServiceHeartbeatRequest{Kind: gatewayKind, Id: 1, Epoch: 7})
	wantText(t, err, wayToUpgrade)
}

func TestOnlyAnOlderNodeIsRefusedForItsListeners(t *testing.T) {
	w := newWorld(t, nil)
	for i, c := range []struct {
		listeners string
		want      errcode.Code
	}{{"GRPC can/share", errcode.PolicyViolation}, {"GRPC can/pool=default", errcode.None}, {"PLAINTEXT", errcode.None}} {
		req := w.registration(int32(i), "")
		req.Listeners = nil
		for name := range strings.FieldsSeq(c.listeners) {
			req.Listeners = append(req.Listeners, kmsg.BrokerRegistrationRequestListener{Name: name})
		}
		if got := errcode.Code(w.apply(w.m.RegisterBroker(req)).(*kmsg.BrokerRegistrationResponse).ErrorCode); got != c.want {
			t.Errorf("%s: got %s, want %s", c.listeners, got.Name(), c.want.Name())
		}
	}
}

func TestAnOlderNodeThatWasAdmittedIsFencedUntilItStartsAgain(t *testing.T) {
	w := newWorld(t, nil)
	w.up(1)
	b := w.m.image.Broker(1)
	w.apply(Decision{Records: []metarecord.Record{&metarecord.RegisterBrokerRecord{
		BrokerID: 1, IncarnationID: b.IncarnationID, BrokerEpoch: b.Epoch, LogDirs: b.Directories,
		EndPoints: []metarecord.Endpoint{{Name: metadata.GRPCEndpoint}},
	}}})
	for range 2 {
		if !w.beat(1, nil).IsFenced || !w.m.image.Broker(1).Fenced {
			t.Fatal("the node is not fenced")
		}
	}
	w.silence(1)
	w.up(1)
	if w.m.image.Broker(1).Fenced {
		t.Error("the registration of its last run keeps the node fenced")
	}
}

func TestAFeatureNeedsEveryRelease(t *testing.T) {
	w := newWorld(t, nil)
	w.up(1)
	err := clustersettings.Require(w.m.image, clustersettings.Membership)
	wantText(t, err, "node 1 has not declared its release yet")
	if errcode.Of(err) != errcode.RequestTimedOut {
		t.Errorf("got %v for an unknown release, want a code that clients retry", err)
	}
	w.declareSetup(1, &report.Setup{Version: "1.1.0"})
	for id, version := range []string{"1.2.0", "1.1.0"} {
		if err := w.registerVersion(int32(id), version); err != nil {
			t.Fatal(err)
		}
	}
	if err := clustersettings.Require(w.m.image, clustersettings.Membership); err != nil {
		t.Error(err)
	}
	wantText(t, clustersettings.Require(w.m.image, clustersettings.NewKeys), "gateway 1 has the version 1.1.0")
}

func TestAControllerThatDropsAFieldOfADeclarationIsTooOld(t *testing.T) {
	w := newWorld(t, nil)
	w.up(1)
	incarnation := w.m.image.Broker(1).IncarnationID
	check := func(run uuid.UUID) error {
		return clustersettings.CheckController(w.m.image, metadata.StorageNode(1), run)
	}
	file := clustersettings.FileOf(configcheck.Process{Service: "storaged", Node: configdef.NewNode(nil)}, "id")
	file.Setup = &report.Setup{Version: "1.2.0"}
	w.declareFile(1, file)
	if err := check(incarnation); err != nil {
		t.Errorf("got %v for a whole declaration, want no refusal", err)
	}
	file.OpenListeners = nil
	w.declareFile(1, file)
	wantText(t, check(incarnation), wayToUpgrade)
	if err := check(uuid.Random()); err != nil {
		t.Errorf("got %v for the declaration of an earlier run, want no refusal", err)
	}
}
