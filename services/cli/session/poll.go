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

// Poll calls ask until something that the cluster does by itself is over, and returns the error of that last call.
//
// Earlier errors may pass, such as those of a controller's failover, or of metadata that lags behind the controller. So Poll gives
// up only after nothing but errors for --timeout, and then adds advice. whatContinues tells a user who interrupts what continues anyway.
func (s *Session) Poll(ctx context.Context, advice, whatContinues string, ask func(context.Context, *output.Progress) (over bool, _ error)) error {
	bar := s.Progress()
	defer bar.Clear()
	began := time.Now()
	lastAnswer := began
	for {
		step, cancel := s.Step(ctx)
		over, err := ask(step, bar)
		cancel()
		if over {
			return err
		}
		if err == nil {
			lastAnswer = time.Now()
		} else if time.Since(lastAnswer) > s.Timeout {
			return WithAdvice(err, advice)
		}
		// The pause grows, so that a quick change is seen soon and a slow one is asked about once a second.
		pause := min(time.Second, 20*time.Millisecond+time.Since(began)/2)
		if err := lifecycle.Sleep(ctx, pause); err != nil {
			return errors.New("interrupted, but " + whatContinues)
		}
	}
}
