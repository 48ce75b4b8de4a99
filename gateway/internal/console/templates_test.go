package console

import (
	"net/http"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/kafka/report"
)

func reported[T any](row T) *panel[report.Result[T]] {
	return &panel[report.Result[T]]{Value: report.Result[T]{Rows: []T{row}}}
}

// TestRareRows renders the rows that the tests with a cluster do not produce; the compiler does not check templates.
func TestRareRows(t *testing.T) {
	templates, err := parseTemplates()
	if err != nil {
		t.Fatal(err)
	}
	req, _ := http.NewRequest(http.MethodGet, "/", nil)
	r := &request{Request: req}
	listing := func(group string) fields {
		result := reported(report.GroupLag{Group: group}).Value
		return fields{"Result": result, "Table": paginate(r, result.Rows, nil)}
	}
	for _, c := range []struct {
		template, want string
		data           fields
	}{
		{"nodes", "3 KiB", fields{"Moves": fields{"Value": paginate(r, []kafkaadmin.Move{{From: []int32{1}, BytesLeft: new(int64(3072))}}, nil)}}},
		{"nodes", "out of sync", fields{"Lagging": reported(report.ReplicaLag{})}},
		{"nodes", "offline", fields{"Disks": fields{"Value": []kafkaadmin.LogDir{{Error: "I/O error"}}}}},
		{"tenants", "3 KiB", fields{"Bill": reported(report.BillLine{BytesIn: 3072})}},
		{"transactions", "/0/7\">Abort", fields{"Open": reported(report.OpenTransaction{StartOffset: 7, Late: true})}},
		{"groups", "<mark>␣</mark>a b<mark>\\n</mark><mark>␣</mark></a>", listing(" a b\n ")},
		{"groups", "é…" + strings.Repeat("é", 17) + "7</a>", listing(strings.Repeat("é", 100) + "7")},
		{"groups", "cannot be listed", fields{"Result": report.Result[report.GroupLag]{Missing: []string{"down"}}, "Table": paginate[report.GroupLag](r, nil, nil)}},
		{"tenants", "5 KiB", fields{"Bill": reported(report.BillLine{CrossZoneBytes: report.ZoneBytes{2048, 3072}})}},
		{"zones", "<td>copy</td><td>a</td><td>&lt;b&gt;</td>", fields{
			"Total": 1.0, "Purposes": []report.ZoneFlow{{Purpose: report.ZoneCopy}},
			"Table": paginate(r, []report.ZoneFlow{{Topic: "t", Purpose: report.ZoneCopy, Zone: "a", PeerZone: "<b>", BytesPerSecond: 1}}, nil),
		}},
		{"tiering", "failed 2 times", fields{"Table": paginate(r, []report.TierState{{Failures: 2}}, nil)}},
	} {
		var out strings.Builder
		err := templates.ExecuteTemplate(&out, c.template, &view{page: &page{Data: c.data}, Writable: true, request: r})
		if err != nil || !strings.Contains(out.String(), c.want) {
			t.Errorf("%s: want %q, got %v and:\n%s", c.template, c.want, err, &out)
		}
	}
}
