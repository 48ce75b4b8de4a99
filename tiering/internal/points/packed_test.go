package points

import (
	"testing"
	"time"

	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/testkit/golden"
)

func TestStoredFormatOfTheNoteOnPacks(t *testing.T) { golden.JSON[packsNote]().Check(t, "packs-note") }

func TestOnlyItsOwnPacksHoldATablesErasureBack(t *testing.T) {
	table := Topic{
		Name: "table", ID: uuid.UUID{1}, Configs: map[string]string{"cleanup.policy": "compact", "remote.storage.enable": "true"},
		Logs: []Log{{}, {CopiedFrom: 7, Base: 9, Pieces: []Piece{{Key: "kept"}}}},
	}
	s := newSweep(Bucket{}, &Point{ID: 9000, Time: time.UnixMilli(9500), IntervalMs: 100, Topics: []Topic{table, {Name: "events"}}}, 0)
	for name, c := range map[string]struct {
		outdated string
		wantMs   int64
	}{
		"a shared pack":              {packKey(sharedFolderOf(""), 5000, uuid.Zero), 4900},
		"a pack of the table":        {packKey(topicsFolder+"table/", 6000, table.ID), 5900},
		"a pack of the next point":   {packKey(sharedFolderOf(""), 9900, uuid.Zero), 8900},
		"a pack of another tenant":   {packKey(sharedFolderOf("_t4k3x9q-"), 5000, uuid.Zero), 8900},
		"a pack of another topic":    {packKey(topicsFolder+"events/", 5000, uuid.UUID{2}), 8900},
		"the metadata of some point": {packKey(metadataFolder, 5000, uuid.Zero), 8900},
	} {
		note := s.noteOf([]string{c.outdated})
		got := note.Tables[table.ID.String()]
		if len(note.Tables) != 1 || got.BeforeMs != c.wantMs || len(got.From) != 1 || got.From[1] != 7 {
			t.Errorf("%s: got %+v, want the time %d, and offset 7 for partition 1", name, note, c.wantMs)
		}
	}
}
