package diagnose

import (
	"fmt"
	"slices"
	"testing"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/extensions/report"
)

func TestDiskFindings(t *testing.T) {
	name := topicPartition{Topic: "t"}
	hung := []report.HungDisk{{Node: 1, Path: "/d", Operation: "write", Seconds: 9}}
	for _, c := range []struct {
		what   string
		leader int32
		hung   []report.HungDisk
		damage []report.Damage
		// want is the severity, the check and the commands.
		want string
	}{
		{"another replica leads", 2, hung, nil, "warning disk-hung []"},
		{"the hung disk still leads", 1, hung, nil, "critical disk-hung []"},
		{"it answers again", 2, []report.HungDisk{{Node: 1, Path: "/d", TrustedInSeconds: 5}}, nil, "warning disk-recovering []"},
		{"a repair is under way", 2, nil, []report.Damage{{TopicPartition: name, Node: 1, EndOffset: 9}}, "warning damaged []"},
		{"no copy is left", 2, nil, []report.Damage{{TopicPartition: name, Node: 1, StartOffset: 4, EndOffset: 9, NoCopy: true}},
			"critical damaged-no-copy [chancery configs set cluster log.accepted.losses+=t:0:4-8]"},
	} {
		p := kafkaadmin.Partition{TopicPartition: kafkaadmin.TopicPartition(name), Leader: c.leader, Replicas: []int32{1, 2}, ISR: []int32{1, 2}}
		dir := kafkaadmin.LogDir{Node: 1, Path: "/d"}
		dir.Replicas = slices.Grow(dir.Replicas, 1)[:1]
		dir.Replicas[0].TopicPartition = p.TopicPartition
		f := &facts{hungDisks: c.hung, damages: c.damage, dirs: []kafkaadmin.LogDir{dir}}
		f.topics = []kafkaadmin.Topic{{Name: "t", Partitions: []kafkaadmin.Partition{p}}}
		if got := judge(f); len(got) != 1 || fmt.Sprint(got[0].Severity, " ", got[0].Check, " ", got[0].Commands) != c.want {
			t.Errorf("%s: got %+v, want %s", c.what, got, c.want)
		}
	}
}
