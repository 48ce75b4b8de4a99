package plan

import (
	"strings"
	"testing"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
)

// In a story, "W+a" makes the topic a a mirror in the west, and "W-a" ends that mirror. With "W!a" its source is deleted. "E" is for the east.
func TestWhichOfTwoLinksFollows(t *testing.T) {
	const standby = "W+a W+b "
	const drill = standby + "W-a W-b E+a E+b E-a E-b W+a W+b "
	for name, c := range map[string]struct{ story, selected, follows string }{
		"a standby":                           {standby, "abx", "W"},
		"a topic of the standby's own":        {standby + "E+x", "abx", "W"},
		"links for different topics":          {standby + "E+x", "", "EW"},
		"a trial":                             {standby + "W-a", "abx", "W"},
		"a trial that is reversed":            {standby + "W-a E+a", "", "W"},
		"a trial that is promoted back":       {standby + "W-a E+x E+a E-a", "abx", "W"},
		"a trial that is over":                {standby + "W-a E+x E+a E-a W+a", "abx", "W"},
		"a failover without a reversal":       {standby + "W-a W-b E+x", "abx", ""},
		"a failover with one reversal":        {standby + "W-a W-b E+a", "abx", "E"},
		"a trial that becomes a failover":     {standby + "W-a E+a W-b", "abx", "E"},
		"a topic of the old primary's own":    {standby + "W-a W-b W+x E+a", "abx", "E"},
		"a switch beside a deleted topic":     {standby + "W!b W-a E+a", "abx", "E"},
		"a trial beside a deleted topic":      {standby + "W+x W!x W-a E+a", "abx", "W"},
		"a drill":                             {drill, "abx", "W"},
		"the standby's topic after a drill":   {drill + "E+x", "abx", "W"},
		"a reversed trial after a drill":      {drill + "W-a E+a", "abx", "W"},
		"a trial after a drill that is over":  {drill + "W-a E+x E+a E-a W+a", "abx", "W"},
		"a trial beside a topic that is left": {"W+x " + standby + "W-x W-a W-b E+a E+b E-a E-b W+a W+b W-a E+a", "abx", "W"},
		"a failover after a drill":            {drill + "W-a W-b E+b", "abx", "E"},
	} {
		sides := map[byte]Mirrors{'E': {}, 'W': {}}
		for i, step := range strings.Fields(c.story) {
			now := int64(i + 1)
			state := mirror.Topic{State: mirror.Mirroring, BeganMs: now, SinceMs: now}
			if step[1] == '-' {
				state.State = mirror.FailedOver
				state.BeganMs = sides[step[0]][step[2:]].BeganMs
			}
			if step[1] == '!' {
				state = *sides[step[0]][step[2:]].Topic
				state.Partitions = map[int32]mirror.Partition{0: {Stop: &mirror.Stop{Reason: mirror.Deleted}}}
			}
			sides[step[0]][step[2:]] = Mirror{Topic: &state}
		}
		got := ""
		for _, pair := range []string{"EW", "WE"} {
			var theirs []report.Mirror
			for topic, m := range sides[pair[1]] {
				theirs = append(theirs, report.Mirror{Name: topic, Topic: *m.Topic, Copies: []report.Copy{{Partition: m.Partitions[0]}}})
			}
			selects := func(topic string) bool { return strings.Contains(c.selected, topic) }
			if own := sides[pair[0]]; !own.AllEnded() && !RolesOf(own, selects, theirs).Primary {
				got += pair[:1]
			}
		}
		if got != c.follows {
			t.Errorf("%s: the links in %q follow, want those in %q", name, got, c.follows)
		}
	}
}
