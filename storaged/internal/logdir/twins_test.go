package logdir

import (
	"os"
	"path/filepath"
	"testing"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/uuid"
)

func TestOfTwoCopiesTheAssignedOneIsUsed(t *testing.T) {
	for assigned := range 3 {
		paths := []string{t.TempDir(), t.TempDir(), t.TempDir()}
		for _, path := range paths[:2] {
			if err := os.Mkdir(filepath.Join(path, "orders-0"), 0o755); err != nil {
				t.Fatal(err)
			}
		}
		s := open(t, paths)
		if len(s.Online()) != 3 {
			t.Fatalf("got %v, want all directories online", s.failures())
		}
		at, err := s.Place(kafka.TopicPartition{Topic: "orders"}, uuid.UUID{1}, s.All()[assigned].ID(), nil)
		strays := s.Strays()
		if assigned == 2 {
			if err == nil || len(strays) > 0 {
				t.Errorf("neither is assigned: got %+v and the strays %+v, want an error and none", at, strays)
			}
			continue
		}
		if err != nil || at.New || at.Dir != s.All()[assigned] || len(strays) != 1 || strays[0].Dir != s.All()[1-assigned] {
			t.Errorf("directory %d is assigned: got %+v, %v and the strays %+v; want its copy, and the other as a stray", assigned, at, err, strays)
		}
	}
}
