package transport

import "time"

// silenceLimit is how long a stream may owe a message. It leaves time for a large message ahead on a slow link.
const silenceLimit = 10 * time.Second

// Watchdog ends a long-lived stream that stays silent while it owes a message, so that its owner opens another. One slow call does
// not end a stream on which others are answered. The owner's mutex guards it.
type Watchdog struct {
	// Cancel ends the stream.
	Cancel func()
	timer  *time.Timer
}

// Expect says that the peer owes a message now, such as its answer to a call that was given up.
func (w *Watchdog) Expect() {
	if w.timer == nil {
		w.timer = time.AfterFunc(silenceLimit, w.Cancel)
	}
}

// Heard says that a message has arrived, or the stream has ended.
func (w *Watchdog) Heard() {
	if w.timer != nil {
		w.timer.Stop()
		w.timer = nil
	}
}
