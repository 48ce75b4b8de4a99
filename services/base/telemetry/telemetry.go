// Package telemetry owns a process's metrics export and logger.
//
// It must never know which metrics exist. A service counts in atomics, Histograms and Vecs of its own, and registers one
// function that reports them to a Scrape.
package telemetry

import (
	"fmt"
	"io"
	"log/slog"
	"strings"
)

// NewLogger returns a logger that writes lines of text, or of JSON, from a level on: debug, info, warn or error. The level may
// be changed while the process runs.
func NewLogger(w io.Writer, level, format string) (*slog.Logger, *slog.LevelVar, error) {
	l := new(slog.LevelVar)
	if err := l.UnmarshalText([]byte(level)); err != nil {
		return nil, nil, fmt.Errorf("log level %q: expected debug, info, warn or error", level)
	}
	options := &slog.HandlerOptions{Level: l}
	switch strings.ToLower(format) {
	case "text":
		return slog.New(slog.NewTextHandler(w, options)), l, nil
	case "json":
		return slog.New(slog.NewJSONHandler(w, options)), l, nil
	}
	return nil, nil, fmt.Errorf("log format %q: expected text or json", format)
}
