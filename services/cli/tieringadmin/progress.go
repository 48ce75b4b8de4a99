package tieringadmin

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"sync"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/rpc/tieringclient"
)

const progressInterval = 5 * time.Second

// askProgress returns a line for each instance that is reading segments for a check.
func askProgress(ctx context.Context, of Instances, id string) (lines string, _ error) {
	err := askAll(ctx, of, http.MethodGet, tieringclient.ProgressPath, url.Values{"id": {id}}, func(address string, p tieringclient.CheckProgress) {
		if p.Segments > 0 {
			lines += fmt.Sprintf("%s: %d of %d segments read (%s)\n", address, p.Verified, p.Segments, phrase.Size(p.VerifiedBytes))
		}
	})
	return lines, err
}

// showProgress tells how far a check with Verify is, until stop is called.
func showProgress(ctx context.Context, of Instances, o tieringclient.CheckOptions) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var showing sync.WaitGroup
	if o.Verify && of.Progress != nil {
		showing.Go(func() {
			for lifecycle.Sleep(ctx, progressInterval) == nil {
				lines, _ := askProgress(ctx, of, o.ID) // The check itself reports an instance that does not answer.
				fmt.Fprint(of.Progress, lines)
			}
		})
	}
	return func() {
		cancel()
		showing.Wait()
	}
}
