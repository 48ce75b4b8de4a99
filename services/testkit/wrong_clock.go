package testkit

import (
	"bytes"
	"encoding/binary"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"
	"time"
)

// WrongClock says how the wall clock of a process is wrong, in whole seconds. Its monotonic clock and its timers stay right.
type WrongClock struct {
	// Ahead is negative for a clock that is behind.
	Ahead time.Duration
	// From and Until are the true times between which the clock is wrong. The zero time sets no limit.
	From, Until time.Time
}

// CanShiftClocks says whether WithWrongClock works on this platform.
const CanShiftClocks = runtime.GOOS == "linux" && runtime.GOARCH == "amd64"

// WithWrongClock returns the path of a copy of a program, such as Binary, that has a wrong clock. It skips the test unless CanShiftClocks.
//
// Go ignores libfaketime, and a time namespace cannot shift the wall clock. So the copy has five instructions in a branch of time.Now
// that is only for systems without a monotonic clock. The times of files stay right, because the kernel sets them.
func WithWrongClock(t testing.TB, program string, clock WrongClock) string {
	t.Helper()
	if !CanShiftClocks {
		t.Skip("a program's clock can be shifted only on linux/amd64")
	}
	code, err := os.ReadFile(program)
	Must(t, err)
	jumps := jumpsInTimeNow(code)
	if len(jumps) != 1 {
		t.Fatalf("%s has %d places that look like time.Now, want 1: adapt jumpsInTimeNow to this version of Go", program, len(jumps))
	}
	jump := jumps[0]
	distance := int(code[jump+1])
	const jmp, jmpSize = 0xeb, 2
	shift := clock.instructions()
	shift = append(shift, jmp, byte(-distance-len(shift)-jmpSize))
	code[jump] = jmp
	copy(code[jump+jmpSize+distance:], shift)

	// A child that another test forks meanwhile would inherit the open file, and running the copy would fail with "text file busy".
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	path := filepath.Join(t.TempDir(), "chancery")
	Must(t, os.WriteFile(path, code, 0o700)) //nolint:gosec // It is a program.
	return path
}

// jumpsInTimeNow finds the conditional jump to the unused branch. RAX has the Unix time there.
func jumpsInTimeNow(code []byte) []int {
	test := []byte{0x48, 0x85, 0xc9, 0x74}        // test %rcx, %rcx; je
	epoch := []byte{0xbe, 0x80, 0x77, 0xe0, 0x9f} // mov $(the seconds from 1885 to 1970), %esi
	const between = 8                             // the jump's distance, and a load
	var jumps []int
	for at := 0; ; {
		next := bytes.Index(code[at:], test)
		if next < 0 {
			return jumps
		}
		at += next + len(test)
		if bytes.HasPrefix(code[min(at+between, len(code)):], epoch) {
			jumps = append(jumps, at-1)
		}
	}
}

func (c WrongClock) instructions() []byte {
	from := uint32(0)
	until := uint32(math.MaxUint32)
	if !c.From.IsZero() {
		from = uint32(c.From.Unix())
	}
	if !c.Until.IsZero() {
		until = uint32(c.Until.Unix())
	}
	withOperand := binary.LittleEndian.AppendUint32
	return bytes.Join([][]byte{
		withOperand([]byte{0x8d, 0x90}, -from),      // lea -from(%rax), %edx
		withOperand([]byte{0x81, 0xfa}, until-from), // cmp $length, %edx
		{0x73, 0x06}, // jae past the next one
		withOperand([]byte{0x48, 0x05}, uint32(c.Ahead/time.Second)), // add $seconds, %rax
	}, nil)
}
