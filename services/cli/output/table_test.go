package output

import (
	"strings"
	"testing"
)

func TestTableAlignsWideCharacters(t *testing.T) {
	var got strings.Builder
	Table{Header: "NAME LAG | MORE", Rows: []Row{{"日本語", new(int64(7)), 1}, {"a\tb", (*int64)(nil), 2}, {"👍🏽", 8, 3}}}.Write(&got, false, nil)
	if want := "NAME    LAG\n日本語  7\na\\tb    -\n👍🏽      8\n"; got.String() != want {
		t.Errorf("got\n%swant\n%s", &got, want)
	}
}
