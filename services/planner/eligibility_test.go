package planner

import (
	"errors"
	"testing"
	"time"
)

func TestWhichNodeMayTakeAReplica(t *testing.T) {
	tolerances := []Tolerance{ForManualAssignment(), ForNewPartition(), forLaterMove(&Settings{RebuildDelay: time.Hour}), ForMove()}
	for name, c := range map[string]struct {
		node Node
		want [4]error
	}{
		"up":            {Node{For: 2 * time.Hour}, [4]error{}},
		"unregistered":  {UnregisteredNode(1), [4]error{ErrUnregistered, ErrUnregistered, ErrUnregistered, ErrUnregistered}},
		"cordoned":      {Node{Cordoned: true}, [4]error{ErrCordoned, ErrCordoned, ErrCordoned, ErrCordoned}},
		"draining":      {Node{Draining: true}, [4]error{ErrDraining, ErrDraining, ErrDraining, ErrDraining}},
		"shutting down": {Node{Down: true, ShuttingDown: true}, [4]error{nil, ErrShuttingDown, nil, ErrShuttingDown}},
		"just fenced":   {Node{Down: true}, [4]error{nil, nil, nil, ErrDown}},
		"dead":          {Node{Down: true, For: time.Hour}, [4]error{nil, nil, ErrDown, ErrDown}},
	} {
		for i, tolerated := range tolerances {
			if got := CheckEligible(&c.node, &Topic{Name: "t"}, tolerated); !errors.Is(got, c.want[i]) {
				t.Errorf("%s, with %+v: got %v, want %v", name, tolerated, got, c.want[i])
			}
		}
	}
}
