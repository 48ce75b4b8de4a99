package app

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/cluster/clustertime"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/rpc/controllerclient"
)

// unconfirmedInterval is how often a process asks for the time until it has had a confirmed one, and while its own clock is off:
// the cluster may be about to follow it.
const unconfirmedInterval = 250 * time.Millisecond

// timekeeper keeps the process's clustertime.Clock set, and reports what is wrong with the system's clock.
type timekeeper struct {
	task
	p           *parts
	controllers *controllerclient.Client
	host        string
	// waiting says why Start has not returned.
	waiting atomic.Pointer[error]

	confirmed, loggedOff, loggedPause bool
}

func buildTimekeeper(p *parts) (lifecycle.Service, error) {
	return newTimekeeper(p, p.controllers), nil
}

func newTimekeeper(p *parts, controllers *controllerclient.Client) *timekeeper {
	k := &timekeeper{p: p, controllers: controllers}
	k.host, _ = os.Hostname() // Without one, the id must do.
	k.run = k.watch
	p.metrics.Register(func(to *telemetry.Scrape) {
		to.FloatGauge("chancery_clock_offset_seconds", "How far the process's clock is ahead of the cluster's time; 0 within 5 seconds.",
			p.clock.Offset().Seconds())
		to.Gauge("chancery_clock_in_doubt", "1 while the process deletes nothing by age, because the cluster's time is unconfirmed or has jumped.",
			telemetry.OneIf(p.clock.InDoubt()))
	})
	return k
}

// Start waits for the cluster's time, so that no service dates anything by the system's. A controller must start without a quorum.
func (k *timekeeper) Start(ctx context.Context) error {
	for k.p.target != Controllerd {
		err := k.compare(ctx)
		if err == nil {
			break
		}
		if errcode.Of(err) == errcode.UnsupportedVersion {
			return clustersettings.OldController()
		}
		k.waiting.Store(new(fmt.Errorf("ask the active controller for the time: %w", err)))
		if err := lifecycle.Sleep(ctx, unconfirmedInterval); err != nil {
			return errors.Join(err, k.Ready())
		}
	}
	k.waiting.Store(nil)
	return k.task.Start(ctx)
}

// Ready says what Start waits for.
func (k *timekeeper) Ready() error {
	if err := k.waiting.Load(); err != nil {
		return *err
	}
	return nil
}

func (k *timekeeper) watch(ctx context.Context) {
	for lifecycle.Tick(ctx, k.interval()) == nil {
		_ = k.compare(ctx) // The clock runs on, and other parts report a controller that is away.
	}
}

func (k *timekeeper) interval() time.Duration {
	if k.confirmed && !k.isOff() {
		return clustertime.Interval
	}
	return unconfirmedInterval
}

func (k *timekeeper) compare(ctx context.Context) error {
	answer, err := k.ask(ctx)
	if err != nil {
		return err
	}
	k.p.clock.Take(answer)
	k.confirmed = k.confirmed || answer.Confirmed
	k.logChanges(answer)
	return nil
}

func (k *timekeeper) ask(ctx context.Context) (clustertime.Answer, error) {
	ctx, cancel := context.WithTimeout(ctx, clustertime.MaxDelay)
	defer cancel()
	sent := time.Now()
	resp, err := k.controllers.CompareClocks(ctx, &controllerv1.CompareClocksRequest{
		Kind: k.p.memberKind(), Id: k.p.id, Host: k.host, TimeMs: sent.UnixMilli(),
	})
	if err != nil {
		return clustertime.Answer{}, err
	}
	if time.Since(sent) > clustertime.MaxDelay { // The process was paused.
		return clustertime.Answer{}, context.DeadlineExceeded
	}
	answer := clustertime.Answer{
		Time: time.UnixMilli(resp.GetTimeMs()), Confirmed: resp.GetConfirmed(), Pause: time.Duration(resp.GetPauseMs()) * time.Millisecond,
	}
	err = json.Unmarshal(resp.GetDisagreements(), &answer.Disagreements)
	return answer, err
}

func (k *timekeeper) isOff() bool { return k.p.clock.Offset().Abs() > clustertime.Tolerance }

func (k *timekeeper) logChanges(answer clustertime.Answer) {
	off := k.isOff()
	paused := answer.Pause > clustertime.Tolerance
	if off && !k.loggedOff {
		k.p.logger.Warn("this process's clock disagrees with the cluster; using the cluster's time",
			"clock", time.Now(), "cluster_time", k.p.clock.Now(), "runbook", "clocks-differ")
	} else if !off && k.loggedOff {
		k.p.logger.Info("this process's clock agrees with the cluster again")
	}
	if paused && !k.loggedPause {
		k.p.logger.Warn("the cluster's time has jumped ahead; deletions by age pause",
			"cluster_time", answer.Time, "until", answer.Time.Add(answer.Pause), "runbook", "clocks-differ")
	}
	k.loggedOff = off
	k.loggedPause = paused
}
