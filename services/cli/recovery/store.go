package recovery

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/tiering"
)

// CheckStore prints what trying the object store shows, and fails if it will not work.
func (s Stopped) CheckStore(ctx context.Context, asJSON bool) error {
	r, err := tiering.CheckStore(ctx, s.Settings.Map())
	if err != nil {
		return err
	}
	if asJSON {
		err = json.NewEncoder(s.Out).Encode(r)
	} else {
		err = s.printStoreReport(r)
	}
	if err == nil && !r.Works {
		return errors.New("the object store will not work: correct what has failed, and check again")
	}
	return err
}

func (s Stopped) printStoreReport(r *tiering.StoreReport) error {
	rows := [][]any{{"CHECK", "RESULT", "DETAIL"}}
	for _, f := range r.Findings {
		if f.Permission != "" {
			f.Detail = "needs " + f.Permission + ": " + f.Detail
		}
		rows = append(rows, []any{f.Check, string(f.Result), f.Detail})
	}
	if err := output.WriteColumns(s.Out, rows); err != nil || !r.Works {
		return err
	}
	_, err := fmt.Fprintln(s.Out, "The object store will work.")
	return err
}
