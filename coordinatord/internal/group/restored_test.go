package group

import (
	"fmt"
	"testing"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/recovery"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

// restore loads the log in a cluster that is restored a minute after its last record.
func (w *world) restore() {
	since := w.Now.Add(time.Minute)
	d := metadata.NewDelta(w.image)
	err := d.Apply(w.image.Offset()+1, 1, &metarecord.ConfigRecord{
		ResourceType: recovery.ResourceType, ResourceName: recovery.ClusterResource, Name: recovery.ValueKey,
		Value: new(fmt.Sprintf(`{"since_ms":%d}`, since.UnixMilli())),
	})
	if err != nil {
		w.T.Fatal(err)
	}
	w.image = d.Image()
	w.config.Image = w.image
	w.m = w.replay()
	w.Now = since
	w.Restart(w.m)
}

type committer interface {
	commit(topic string, partition int32, offset int64) errcode.Code
}

func TestRestoreFencesMembers(t *testing.T) {
	for name, join := range map[string]func(*world) committer{
		"classic":  func(w *world) committer { return w.client("g").alone("all") },
		"static":   func(w *world) committer { return w.client("g").static("one").alone("all") },
		"consumer": func(w *world) committer { return w.modern("g", "a", "t").beat() },
		"large": func(w *world) committer {
			for i := range fencedAtOnce {
				w.modern("g", fmt.Sprint(i), "t").beat()
			}
			return w.modern("g", "last", "t").beat()
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.topics(map[string]int{"t": 1})
			old := join(w)
			w.code("before the loss", int16(old.commit("t", 0, 40)), errcode.None)
			w.restore()
			w.code("right after the load", int16(old.commit("t", 0, 160)), errcode.CoordinatorLoadInProgress)
			w.After(0)
			w.code("once the members are removed", int16(old.commit("t", 0, 160)), errcode.UnknownMemberId)
			w.equal("the offset", w.fetch("g", "t", 0, false).Offset, "40")

			again := join(w)
			w.reload()
			w.After(0)
			w.code("a new member, after another load", int16(again.commit("t", 0, 41)), errcode.None)
		})
	}
}

func TestRestoreFencesMembersDespiteARollback(t *testing.T) {
	w := newWorld(t)
	w.topics(map[string]int{"t": 1})
	old := w.modern("g", "a", "t").beat()
	w.restore()
	w.Manual = true
	w.After(0)
	w.Fail(errcode.CoordinatorNotAvailable)
	w.Manual = false
	w.code("after the rollback", int16(old.commit("t", 0, 160)), errcode.CoordinatorLoadInProgress)
	w.After(fencePause)
	w.code("after the next attempt", int16(old.commit("t", 0, 160)), errcode.UnknownMemberId)
}
