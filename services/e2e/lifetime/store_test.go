package lifetime

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// The volumes that a site's mount can lead to.
const mounted, unmounted = "mounted", "unmounted"

func (s *site) mountVolume(volume string) {
	s.l.must("mount the store", errors.Join(os.Symlink(volume, s.mount+".new"), os.Rename(s.mount+".new", s.mount)))
}

func (s *site) store() string { return filepath.Join(filepath.Dir(s.mount), mounted, "store") }

func (s *site) readsStore() bool { return !s.lacks("store") && !s.lacks("tiering-") }

// objects returns the files of the remote segments, which are ROOT/v1/CLUSTER/TOPIC/ID/PARTITION/OFFSET-….log, in order.
func (s *site) objects(topic, partition string) []string {
	files, _ := filepath.Glob(filepath.Join(s.store(), "v1", "*", topic, "*", partition, "*.log"))
	return files
}

// storeAway unmounts a store that is in use, or for an odd number fills it. An unused one could not be told from the empty mount point.
func (l *life) storeAway(t *topic, n int) {
	switch s := l.primary; {
	case l.skips(!s.readsStore() || len(s.objects("*", "*")) == 0):
	case n%2 == 1:
		l.fillStore(t, n)
	default:
		s.mountVolume(unmounted)
		s.away["store"] = func() { s.mountVolume(mounted) }
	}
}

func (l *life) tieringAway(*topic, int) {
	for _, p := range l.primary.processesOf("tiering") {
		l.primary.kill(p.Name)
	}
}

// offsetDigits is the length of the offset that begins the name of a segment's file or object.
const offsetDigits = 20

// loseObject removes the first object of the first partition. That ruins the topic unless a replica keeps those records.
func (l *life) loseObject(t *topic, _ int) {
	s := l.primary
	t.allowRemovals()
	objects := s.objects(s.stored(t), "0")
	if l.skips(!t.tieredAt[s.name] || t.shrunk || t.rewritten || len(objects) < 2 || l.has(mirrored) || filepath.Dir(objects[0]) != filepath.Dir(objects[len(objects)-1])) {
		return
	}
	// A later segment proves that the first one's copy has finished.
	first := objects[0][:len(filepath.Dir(objects[0]))+1+offsetDigits]
	if l.skips(strings.HasPrefix(objects[len(objects)-1], first) || !l.mayDestroyACopy()) {
		return
	}
	s.withoutBalancer(func() {
		t.lostObject = first
		l.spoiledStore = true
		t.ruined = t.has(remoteOnly) || !slices.ContainsFunc(s.describe(t).Partitions[0].Replicas, func(node int32) bool {
			_, err := os.Stat(filepath.Join(s.disk(node), s.stored(t)+"-0", filepath.Base(first)+".log"))
			return err == nil
		})
		for _, object := range objects {
			if strings.HasPrefix(object, first) {
				l.must("lose an object", os.Remove(object))
			}
		}
	})
}

// lacksObject reports whether a topic certainly still needs the object that it has lost.
func (t *topic) lacksObject() bool {
	restored, _ := filepath.Glob(t.lostObject + "*.log")
	return t.lostObject != "" && len(restored) == 0 && !t.shrunk
}

// sweepNow stands for the daily sweep.
func (s *site) sweepNow() { s.fsck("--repair", "--older-than", "1s") }

func (s *site) hasOrphans() bool { return strings.Contains("\n"+s.fsck().out, "\norphan ") }

func (l *life) sweep(*topic, int) {
	if !l.skips(!l.primary.readsStore()) {
		l.primary.sweepNow()
	}
}

// disks returns the data directories of the controllers and storage nodes, relative to the playground.
func (s *site) disks() (disks []string) {
	for _, p := range slices.Concat(s.processesOf("controllerd"), s.processesOf("storaged")) {
		disks = append(disks, filepath.Join(p.Name, "data"))
	}
	return disks
}

// drill first takes copies of all disks. The next time, it starts a cluster from them on the same store, and lets it sweep. The two
// clusters have the same addresses, so they run in turn.
func (l *life) drill(*topic, int) {
	s := l.primary
	if l.skips(!s.isWhole() || l.has(mirrored) || l.copyDestroyed) {
		return
	}
	l.faulted = true
	s.killAll()
	if s.backup == "" {
		s.backup = l.t.TempDir()
		for _, disk := range s.disks() {
			l.must("copy a disk", os.CopyFS(filepath.Join(s.backup, disk), os.DirFS(filepath.Join(s.Dir(), disk))))
		}
		s.heal()
		return
	}
	swap := func() {
		for _, disk := range s.disks() {
			here := filepath.Join(s.Dir(), disk)
			there := filepath.Join(s.backup, disk)
			l.must("swap a disk", errors.Join(os.Rename(here, here+"-aside"), os.Rename(there, here), os.Rename(here+"-aside", there)))
		}
	}
	l.spoiledStore = true
	l.pipeline.stop() // It must not reach the copy.
	swap()
	s.heal()
	s.awaitInSync()
	l.await(ruleStuck, "the copy's sweep", func() error {
		if r := s.fsck(); strings.Contains(r.errors, "shard") {
			return r.want(0)
		}
		return nil
	})
	s.sweepNow()
	s.killAll()
	swap()
	s.backup = ""
	s.heal()
	l.pipeline.start()
}

// relayLifetime is well beyond relay.retention.ms.
const relayLifetime = 30 * time.Second

// leftOverObjects returns an error for an object of a topic that is gone or not tiered, or an old one of the relay.
func (s *site) leftOverObjects() error {
	files, _ := filepath.Glob(filepath.Join(s.store(), "v1", "*", "*", "*", "*", "*"))
	for _, object := range files {
		name := filepath.Base(filepath.Dir(filepath.Dir(filepath.Dir(object))))
		if t := s.l.topics[strings.TrimPrefix(name, s.prefix)]; t == nil || !t.tieredAt[s.name] {
			return fmt.Errorf("the store has %s", object)
		}
	}
	return filepath.WalkDir(filepath.Join(s.store(), "relay"), func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return nil
		}
		if info, err := entry.Info(); err == nil && time.Since(info.ModTime()) > relayLifetime {
			return fmt.Errorf("the store has %s", path)
		}
		return nil
	})
}
