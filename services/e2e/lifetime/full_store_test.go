package lifetime

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"

	"chancery.example/chancery.git/services/testkit/need"
)

// fillStore leaves no room in the folder through which all uploads pass. The cluster can still read and delete.
func (l *life) fillStore(t *topic, n int) {
	s := l.primary
	uploads := filepath.Join(s.store(), ".unfinished")
	if out, err := exec.Command("mount", "-t", "tmpfs", "-o", "nr_inodes=1", "tmpfs", uploads).CombinedOutput(); err != nil {
		need.Met(l.t, "tmpfs", fmt.Errorf("%w: %s", err, out))
	}
	free := sync.OnceFunc(func() { l.must("free the store", exec.Command("umount", "--lazy", uploads).Run()) })
	l.t.Cleanup(free)
	s.away["store"] = free
	l.write(t, n)
	if s.lacksANode() || !t.tieredAt[s.name] {
		return // Tiering may have nothing to upload.
	}
	l.await(ruleReport, "diagnose to report the full store", func() error {
		if r := s.run("diagnose", "-o", "json"); !strings.Contains(r.out, `"store-full"`) {
			return fmt.Errorf("it says %s", r.out)
		}
		return nil
	})
}
