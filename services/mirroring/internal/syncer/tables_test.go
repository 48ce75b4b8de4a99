package syncer

import "testing"

func TestATableIsMirroredOnceItIsKnownToFit(t *testing.T) {
	inWorld(t, func(w *world) {
		w.source.chancery = true
		for name, bytes := range map[string]int64{"small": diskBytes / 2, "large": diskBytes, "unmeasured": -1} {
			table := w.source.create(name)
			table.logs = append(table.logs, new(fakeLog))
			table.configs = map[string]string{"cleanup.policy": "compact", "remote.storage.enable": "true"}
			table.remoteBytes = bytes
		}
	}, func(w *world) {
		w.want("the mirrors", w.mirrors().Names(), "[orders small]")
		w.wantSkipped(w.report().Skipped, "topic large", "no room for 200 bytes", "topic unmeasured", "not measured it yet",
			"config small remote.storage.enable", "stays on the disks")
		w.after(aRound, func() { w.source.topics["unmeasured"].remoteBytes = 0 })
		w.want("the mirrors", w.mirrors().Names(), "[orders small unmeasured]")
	})
}
