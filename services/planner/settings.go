package planner

import (
	"cmp"
	"time"

	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// Settings are the balancer's configs; their table in configdef explains them.
type Settings struct {
	Mode balance.Mode

	Interval, RebuildDelay, LostDirDelay, JoinDelay time.Duration
	ImbalanceDelay, Cooldown, StallTimeout          time.Duration
	DiskForecast, FileDeleteDelay                   time.Duration

	MaxMovesPerNode   int
	DailyBytesPerNode int64
	// DiskHigh and DiskLow are fractions of a directory's size.
	DiskHigh, DiskLow                          float64
	MinImbalanceBytes, MinImbalanceBytesPerSec float64
}

// SettingsOf reads the configs. initial is the mode while balancer.mode is not set; empty means Advise.
func SettingsOf(n *configdef.Node, initial balance.Mode) Settings {
	high := n.Int("balancer.disk.high.percent")
	return Settings{
		Mode:                    cmp.Or(balance.Mode(n.String("balancer.mode")), initial, balance.Advise),
		Interval:                n.Duration("balancer.interval.ms"),
		RebuildDelay:            n.Duration("balancer.rebuild.delay.ms"),
		LostDirDelay:            n.Duration("balancer.lost.directory.delay.ms"),
		JoinDelay:               n.Duration("balancer.join.delay.ms"),
		ImbalanceDelay:          n.Duration("balancer.imbalance.delay.ms"),
		Cooldown:                n.Duration("balancer.cooldown.ms"),
		StallTimeout:            n.Duration("balancer.stall.timeout.ms"),
		DiskForecast:            n.Duration("balancer.disk.forecast.ms"),
		FileDeleteDelay:         n.Duration("log.segment.delete.delay.ms"),
		MaxMovesPerNode:         n.Int("balancer.max.moves.per.node"),
		DailyBytesPerNode:       n.Long("balancer.daily.bytes.per.node"),
		DiskHigh:                float64(high) / 100,
		DiskLow:                 float64(min(n.Int("balancer.disk.low.percent"), high)) / 100,
		MinImbalanceBytes:       float64(n.Long("balancer.min.imbalance.bytes")),
		MinImbalanceBytesPerSec: float64(n.Long("balancer.min.imbalance.bytes.per.second")),
	}
}
