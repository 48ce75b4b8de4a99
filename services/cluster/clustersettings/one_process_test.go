package clustersettings

import (
	"testing"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// startAlone starts `chancery all` on the world's metadata.
func (w *world) startAlone(lines ...string) {
	w.t.Helper()
	node := configdef.NewNode(propertiesOf(lines))
	w.nodes = map[string]*configdef.Node{wholeName: node}
	w.epoch++
	records, _ := Read(w.image).DecideAlone(node, Moment{Epoch: w.epoch})
	w.apply(records...)
	if again, _ := Read(w.image).DecideAlone(node, Moment{Epoch: w.epoch}); len(again) > 0 {
		w.t.Fatalf("a second decision wrote %+v, want nothing", again[0])
	}
}

func TestOneProcessFollowsItsFileButKeepsWhatProtects(t *testing.T) {
	changed := []string{halfAYear, withACLs}
	for _, s := range configdef.ClusterSettings() {
		if s.Name != "log.retention.ms" && s.Name != authorizerClass && s.Name != allowEveryone {
			changed = append(changed, otherLine(t, s))
		}
	}
	settingOf := func(line string) configdef.ClusterSetting {
		key, _ := configdef.Line(line).Split()
		return settingNamed(key)
	}
	for name, begin := range map[string]func(*testing.T) *world{
		"new":      founded,
		"upgraded": upgraded,
		"restored from separate services": func(t *testing.T) *world {
			w := founded(t)
			w.startAll("log.retention.ms=-1", "num.partitions=9")
			return w
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := begin(t)
			w.startAlone(changed...)
			w.reports()
			for _, line := range changed {
				w.applies(configdef.Line(line))
			}

			w.startAlone()
			var defaults []string
			var kept []report.DisagreementKind
			for _, line := range changed {
				s := settingOf(line)
				byDefault := s.Name + "=" + s.Text("")
				if s.Weakens(configdef.Line(line), "") {
					w.applies(configdef.Line(line))
					defaults = append(defaults, byDefault)
					kept = append(kept, report.Kept)
				} else {
					w.applies(configdef.Line(byDefault))
				}
			}
			w.reports(kept...)

			w.startAlone(defaults...)
			w.reports()
			for _, line := range defaults {
				w.applies(configdef.Line(line))
			}
		})
	}
}

func TestSeparateServicesTakeOverFromOneProcess(t *testing.T) {
	w := founded(t)
	w.startAlone(halfAYear, "num.partitions=6")
	clear(w.nodes)
	w.decide()
	w.startAll()
	w.applies(halfAYear)
	w.applies("num.partitions=1")
	w.reports(report.Kept)
}
