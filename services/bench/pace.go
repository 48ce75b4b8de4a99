package main

import (
	"time"

	"golang.org/x/sys/unix"
)

// timerLateness is how late time.Sleep may return: an idle Go process waits in whole milliseconds.
const timerLateness = 1500 * time.Microsecond

// sleepUntil returns within about 0.1 ms of due. Latencies count from there, so any lateness is charged to the server. It blocks a
// thread for the last stretch, which suits only low rates.
func sleepUntil(due time.Time) {
	time.Sleep(time.Until(due) - timerLateness)
	for left := time.Until(due); left > 0; left = time.Until(due) {
		_, _ = unix.Select(0, nil, nil, nil, new(unix.NsecToTimeval(left.Nanoseconds()))) // The loop resumes after a signal.
	}
}
