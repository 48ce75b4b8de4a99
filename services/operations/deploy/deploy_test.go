package deploy

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/base/readiness"
)

const (
	success = "^<nil>$"
	nothing = "^$"
	// These are keys that only one service reads.
	gatewayKey, storeKey = "connection.max.age.ms", "rsm.config.access.key"
)

func onFakeMachines(t *testing.T, test func(*fakeMachines)) {
	synctest.Test(t, func(t *testing.T) {
		test(newFakeMachines(t))
		time.Sleep(time.Minute) // The clients' goroutines end.
	})
}

func TestARunStopsAtTheFirstGatewayThatItCutsOff(t *testing.T) {
	onFakeMachines(t, func(m *fakeMachines) {
		m.wantRun(success, nothing)
		m.answers = func(_, settings string) bool { return !strings.Contains(settings, "=666") }
		m.set(gatewayKey, "666")
		m.wantRun("gateway on m1 does not answer through HAProxy on kafka.test", "^m1 gateway$")
		m.wantRun("a restart of gateway on m2 may cut it off too", "^kafka.test haproxy$")
		m.set(gatewayKey, "777")
		m.wantRun(success, "^kafka.test haproxy, m1 gateway, m2 gateway, m3 gateway$")
	})
}

func TestARepairBeginsWithWhatIsCutOffAndGoesOn(t *testing.T) {
	onFakeMachines(t, func(m *fakeMachines) {
		m.answers = func(host, settings string) bool { return host == "m1" || strings.Contains(settings, "=777") }
		m.set(gatewayKey, "777")
		m.wantRun(success, "haproxy, m2 gateway, m3 gateway, m1 gateway$")

		m.answers = func(string, string) bool { return false }
		m.set(gatewayKey, "888")
		m.wantRun("no gateway answers through HAProxy", "haproxy, m1 gateway, m2 gateway, m3 gateway$")
	})
}

func TestAnHAProxyThatDoesNotServeFailsTheRunAndIsReloaded(t *testing.T) {
	onFakeMachines(t, func(m *fakeMachines) {
		m.loaded = ""
		m.reloadFails = true
		m.wantRun("no gateway answers through HAProxy on kafka.test", "^kafka.test haproxy$")
		m.reloadFails = false
		m.wantRun(success, "^kafka.test haproxy$")
		m.wantRun(success, nothing)
	})
}

func TestAReloadThatHasNoEffectStopsTheRun(t *testing.T) {
	onFakeMachines(t, func(m *fakeMachines) {
		m.reloadFails = true
		m.set("proxy.protocol.sources", "10.0.0.9")
		m.wantRun("step . has failed.*does not answer through HAProxy", "^kafka.test haproxy$")
	})
}

func TestAStoreThatHangsOrRefusesFailsTheRun(t *testing.T) {
	for _, state := range []error{readiness.AwaitsStore, readiness.LacksStore} {
		onFakeMachines(t, func(m *fakeMachines) {
			m.page = func(_, _, settings string) error {
				if strings.Contains(settings, "=wrong") {
					return state
				}
				return nil
			}
			m.set(storeKey, "wrong")
			m.options.AcceptOutage = true // The run has listed none.
			m.wantRun("tiering on m1 cannot use the object store.*not accepted", "^m1 tiering$")
			m.options.AcceptOutage = false
			m.set(storeKey, "right")
			m.wantRun(success, "^m1 tiering, m2 tiering, m3 tiering$")
		})
	}
}

func TestASlowStoreIsWaitedFor(t *testing.T) {
	onFakeMachines(t, func(m *fakeMachines) {
		m.page = func(host, service, _ string) error {
			if service == "tiering" && time.Since(m.units[host+" chancery@tiering"].since) < 40*time.Second {
				return readiness.AwaitsStore
			}
			return nil
		}
		m.set(storeKey, "other")
		m.wantRun(success, "^m1 tiering, m2 tiering, m3 tiering$")
		if waited := time.Since(m.units["m3 chancery@tiering"].since); waited < 40*time.Second {
			t.Errorf("the run has ended %v after the last start, before the store's answer", waited)
		}
	})
}

func TestAProcessThatDoesNotBecomeReadyShowsItsLog(t *testing.T) {
	onFakeMachines(t, func(m *fakeMachines) {
		m.page = func(_, _, settings string) error {
			if strings.Contains(settings, "=666") {
				return errors.New("no metadata")
			}
			return nil
		}
		m.set(gatewayKey, "666")
		m.wantRun("(?s)no progress for 1m0s: gateway on m1: no metadata.*the end of the log", "^m1 gateway$")
	})
}

func TestARunFailsIfTheClusterNoLongerTellsItsDynamicConfigs(t *testing.T) {
	onFakeMachines(t, func(m *fakeMachines) {
		err := (&run{Options: m.options, ssh: m, clusterAnswered: true}).deploy(m.Context())
		if err == nil || !strings.Contains(err.Error(), "unknown whether dynamic configs override") {
			t.Errorf("got %v, want a failure that names the dynamic configs", err)
		}
	})
}

func TestWhatCannotBeSeenIsNotDown(t *testing.T) {
	onFakeMachines(t, func(m *fakeMachines) {
		m.isBlind = true
		m.options.RestartAll = true
		m.wantRun("without controllerd on m1, only 0 of 3 controllers are seen to be ready", nothing)
	})
}
