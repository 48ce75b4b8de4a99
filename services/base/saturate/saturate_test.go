package saturate

import (
	"math"
	"math/big"
	"testing"
	"time"
)

func TestMatchesExactArithmetic(t *testing.T) {
	edges := []int64{math.MinInt64, math.MinInt64 + 1, -1 << 32, -1 << 31, -2, -1, 0, 1, 2, 1e6, 1 << 31, 1 << 32, math.MaxInt64 - 1, math.MaxInt64}
	for name, op := range map[string]struct {
		saturating func(a, b int64) int64
		exact      func(z, a, b *big.Int) *big.Int
	}{"Add": {Add[int64], (*big.Int).Add}, "Sub": {Sub[int64], (*big.Int).Sub}, "Mul": {Mul[int64], (*big.Int).Mul}} {
		for _, a := range edges {
			for _, b := range edges {
				exact := op.exact(new(big.Int), big.NewInt(a), big.NewInt(b))
				want := exact.Int64()
				if !exact.IsInt64() {
					want = limit[int64](exact.Sign() > 0)
				}
				if got := op.saturating(a, b); got != want {
					t.Errorf("%s(%d, %d) = %d, want %d", name, a, b, got, want)
				}
			}
		}
	}
}

func TestMillis(t *testing.T) {
	for ms, want := range map[int64]time.Duration{0: 0, -1: -time.Millisecond, 1000: time.Second, math.MaxInt64: Forever, math.MinInt64: -Forever} {
		if got := Millis(ms); got != want {
			t.Errorf("Millis(%d) = %v, want %v", ms, got, want)
		}
	}
}
