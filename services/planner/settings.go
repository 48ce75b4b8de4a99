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
	high := configdef.BalancerDiskHighPercent.Of(n)
	return Settings{
		Mode:                    cmp.Or(balance.Mode(configdef.BalancerMode.Of(n)), initial, balance.Advise),
		Interval:                configdef.BalancerIntervalMs.Duration(n),
		RebuildDelay:            configdef.BalancerRebuildDelayMs.Duration(n),
		LostDirDelay:            configdef.BalancerLostDirectoryDelayMs.Duration(n),
		JoinDelay:               configdef.BalancerJoinDelayMs.Duration(n),
		ImbalanceDelay:          configdef.BalancerImbalanceDelayMs.Duration(n),
		Cooldown:                configdef.BalancerCooldownMs.Duration(n),
		StallTimeout:            configdef.BalancerStallTimeoutMs.Duration(n),
		DiskForecast:            configdef.BalancerDiskForecastMs.Duration(n),
		FileDeleteDelay:         configdef.LogSegmentDeleteDelayMs.Duration(n),
		MaxMovesPerNode:         configdef.BalancerMaxMovesPerNode.Of(n),
		DailyBytesPerNode:       configdef.BalancerDailyBytesPerNode.Of(n),
		DiskHigh:                float64(high) / 100,
		DiskLow:                 float64(min(configdef.BalancerDiskLowPercent.Of(n), high)) / 100,
		MinImbalanceBytes:       float64(configdef.BalancerMinImbalanceBytes.Of(n)),
		MinImbalanceBytesPerSec: float64(configdef.BalancerMinImbalanceBytesPerSecond.Of(n)),
	}
}
