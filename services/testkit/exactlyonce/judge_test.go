package exactlyonce

import (
	"errors"
	"testing"
)

func TestJudgeFindsPlantedFaults(t *testing.T) {
	a := Input{0, 0, 1}
	b := Input{0, 1, 3}
	c := Input{0, 2, 4}
	other := Input{1, 0, 2}
	fed := Inputs{a, other, c} // The acknowledgement of b was cut off.
	if err := fed.Judge(Inputs{other, a, b, c, {1, 1, 5}}); err != nil {
		t.Errorf("a right output: got %v", err)
	}
	for name, wrong := range map[string]struct {
		output      Inputs
		isOnlyShort bool
	}{
		"output without its offsets":      {output: Inputs{other, a, b, b, c}},
		"offsets without their output":    {output: Inputs{other, a, c}},
		"input that was trimmed too soon": {output: Inputs{other, b, c}},
		"a lost end":                      {output: Inputs{other, a, b}, isOnlyShort: true},
		"a lost partition":                {output: Inputs{a, b, c}, isOnlyShort: true},
		"another order":                   {output: Inputs{other, b, a, c}},
		"input that was written twice":    {output: Inputs{other, a, b, c, {0, 3, 4}}},
		"input that was overwritten":      {output: Inputs{other, a, b, {0, 2, 9}}},
		"overwritten beside a lost end":   {output: Inputs{a, b, {0, 2, 9}}},
	} {
		if err := fed.Judge(wrong.output); err == nil || errors.Is(err, ErrLacking) != wrong.isOnlyShort {
			t.Errorf("%s: got %v, want an error for which ErrLacking is %v", name, err, wrong.isOnlyShort)
		}
	}
}
