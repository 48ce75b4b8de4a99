package session

import (
	"context"
	"errors"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cli/output"
)

// Progress returns a line of progress on standard error.
func (s *Session) Progress() *output.Progress { return output.NewProgress(s.Cmd.ErrOrStderr()) }

// Poll asks until something that the cluster does by itself is over. It outlasts other errors for --timeout, such as a controller's
// failover, or metadata that lags behind the controller. The texts are for when it gives up, and for when it is interrupted.
func (s *Session) Poll(ctx context.Context, advice, goesOn string, poll func(context.Context, *output.Progress) (over bool, _ error)) error {
	bar := s.Progress()
	began := time.Now()
	lastGood := time.Now()
	defer bar.Clear()
	for {
		step, cancel := s.Step(ctx)
		over, err := poll(step, bar)
		cancel()
		switch {
		case over:
			return err
		case err == nil:
			lastGood = time.Now()
		case time.Since(lastGood) > s.Timeout:
			return explained{err, advice}
		}
		if lifecycle.Sleep(ctx, min(time.Second, 20*time.Millisecond+time.Since(began)/2)) != nil {
			return errors.New("interrupted, but " + goesOn)
		}
	}
}
