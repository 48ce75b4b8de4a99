package ports

import "testing"

func TestNoPortIsHandedOutTwice(t *testing.T) {
	var processes [2]allocator
	seen := map[int]bool{}
	for i := range 100 { // more than one block for each
		port, err := processes[i%2].run(5)
		if err != nil {
			t.Fatal(err)
		}
		for p := port; p < port+5; p++ {
			if seen[p] {
				t.Fatalf("got port %d again, want a new one", p)
			}
			seen[p] = true
		}
	}
}

func TestRunLongerThanABlockIsRefused(t *testing.T) {
	if port, err := FreeRun(blockSize); err == nil {
		t.Fatalf("got port %d, want an error", port)
	}
}
