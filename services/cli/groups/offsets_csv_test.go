package groups

import (
	"fmt"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/extensions/tenantname"
)

func resolveAcme(_ tenantname.Kind, written string) (string, error) {
	return strings.Replace(written, "@acme/", "_t4k3x9q-", 1), nil
}

func TestOffsetsCSV(t *testing.T) {
	const one, two = "[ orders:0@5 orders:1@7]", "[a orders:0@5][b,c orders:1@7]"
	for text, want := range map[string]string{
		"\norders,0,5\norders,1,7\n\n":                             one,
		"orders,0,5\rorders,1,7":                                   one,
		"Topic;Partition;Offset\r\norders;0;5;\r\norders; 1;7\n;;": one,
		"orders\t0\t5\norders\t1\t7\n":                             one,
		"a,orders,0,5\n\"b,c\",orders,1,7\n":                       two,
		"orders,0,5\na,orders,1,7\n":                               "f:2: found 4 cells",
		"orders,0,1.2E+07\n":                                       `f:1: partition "0" and offset "1.2E+07" must be plain whole numbers`,
		"a,orders,0,5\nTotal,,0,5\n":                               "f:2: INVALID_TOPIC_EXCEPTION",
		"Offset,Topic,Partition\n5,orders,0\n7,orders,1":           one,
		"topic,offset,partition,note\norders,5,0,x\norders,7,1,":   one,
		"May\n\ntopic;offset;partition\norders;5;0\norders;7;1":    one,
		"topic,partition,NEW-OFFSET,Group ID\norders,0,5,a":        "[a orders:0@5]",
		"app,topic,partition,offset\na,orders,0,5":                 "[a orders:0@5]",
		"topic,partition,0,5":                                      "[topic partition:0@5]",
		"topic,partition,current-offset,new-offset\nt,0,5,7":       "f:1: the header has two columns for the offset",
		"topic,partition,log-end-offset\nt,0,5":                    "f:1: the header has no column OFFSET",
		"partition,topic,offset\n0,t,1,200":                        "f:2: found 4 cells",
		"@acme/a,@acme/t,0,5":                                      "[_t4k3x9q-a _t4k3x9q-t:0@5]",
		"a,@acme/t,0,5\n\na,_t4k3x9q-t,0,6":                        "f:3: line 1 has an offset for",
		"a,t,0,5\n,t,1,5":                                          "f:2: the group is empty",
		",orders,0,5\n,orders,1,7":                                 one,
		"orders,0,-1\n":                                            "plain whole numbers",
		"GROUP TOPIC PARTITION NEW-OFFSET\n":                       "f:1: found 1 cell",
		"topic,partition,offset\n":                                 "f has no offsets",
		"\"orders,0,5\n":                                           "line 1",
	} {
		groups, err := parseOffsetsCSV("f", []byte(text), resolveAcme)
		got := ""
		for _, g := range groups {
			got += "[" + g.Group
			for _, o := range g.Offsets {
				got += fmt.Sprintf(" %s@%d", o.Name(), *o.Offset)
			}
			got += "]"
		}
		if err == nil && got != want || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %s, %v; want %s", text, got, err, want)
		}
	}
}

func FuzzOffsetsCSV(f *testing.F) {
	f.Add([]byte("group;topic;partition;offset\r\na;orders;0;5\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		if groups, err := parseOffsetsCSV("f", data, resolveAcme); err == nil && (len(groups) == 0 || len(groups[0].Offsets) == 0) {
			t.Errorf("no offsets and no error for %q", data)
		}
	})
}
