package coldread

import (
	"errors"
	"log/slog"
	"time"

	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/base/telemetry"
)

// Config limits a reader's resources. DefaultConfig suits most uses.
type Config struct {
	// MemoryBytes limits the memory of cached and in-flight blocks. Data that Read has returned belongs to the caller.
	MemoryBytes int64
	// IndexBytes limits the memory of cached indexes.
	IndexBytes int64
	// DiskPath is a dedicated directory for blocks evicted from memory; empty means none. DiskBytes limits its size.
	DiskPath  string
	DiskBytes int64
	// ReadAheadMaxBytes is how far ahead of a sequential reader segments are read.
	ReadAheadMaxBytes int64
	// Concurrency is how many ranges are read at the same time.
	Concurrency int
	// FillTimeout fails the read of a range that receives no byte for this long, over all attempts.
	FillTimeout time.Duration
}

// DefaultConfig returns the default settings.
func DefaultConfig() Config {
	return Config{
		MemoryBytes: 256 << 20, IndexBytes: 64 << 20, DiskBytes: 10 << 30, ReadAheadMaxBytes: 64 << 20, Concurrency: 32,
		FillTimeout: 30 * time.Second,
	}
}

// Check validates a configuration.
func (c *Config) Check() error {
	if c.MemoryBytes < 8<<20 || c.IndexBytes <= 0 || c.Concurrency <= 0 || c.FillTimeout <= 0 || c.ReadAheadMaxBytes < 0 ||
		c.DiskPath != "" && c.DiskBytes <= 0 {
		return errors.New("a reader needs at least 8 MiB of memory, and sizes, numbers and time-outs above 0")
	}
	return nil
}

// Deps are the dependencies of a reader.
type Deps struct {
	Metrics *telemetry.Metrics
	Logger  *slog.Logger
	// FetchLimiter, if set, bounds the bytes that are read from the store.
	FetchLimiter *ratelimit.Limiter
}
