package mirrors

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
)

func TestAFailoverSaysWhatIsKnownOfTheKeys(t *testing.T) {
	for want, stop := range map[string]*mirror.Stop{
		"are not compared yet, so it may lack some":     nil,
		"differ from the source's, so it may lack some": {Reason: mirror.Compacted},
	} {
		var m kafkaadmin.Mirror
		m.Name = "table"
		m.Copies = make([]report.Copy, 1)
		m.Copies[0].Unproven = true
		m.Copies[0].Stop = stop
		var said strings.Builder
		s := &session.Session{Cmd: new(cobra.Command)}
		s.Cmd.SetErr(&said)
		warnOfStaleCopies(s, []kafkaadmin.Mirror{m})
		if !strings.Contains(said.String(), want) {
			t.Errorf("a failover says %q, want %q", said.String(), want)
		}
	}
}
