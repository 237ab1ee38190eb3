package pod

import (
	"runtime"
	"syscall"
	"time"
)

// timerSlack is the resolution of Go's own timers on Linux.
const timerSlack = time.Millisecond

// SetTimerSlack lets the kernel delay the timers of a process with one core by up to 1 ms. See PR_SET_TIMERSLACK in prctl(2). Otherwise
// Go's monitor thread wakes every 70 µs while any goroutine runs, which takes a quarter of the CPU time of a small runtime.
func SetTimerSlack() {
	// With several cores, Go's scheduler relies on short sleeps to distribute work.
	if runtime.GOMAXPROCS(0) == 1 {
		// The call fails in a binary with cgo, which then only needs more CPU time.
		_, _, _ = syscall.AllThreadsSyscall(syscall.SYS_PRCTL, syscall.PR_SET_TIMERSLACK, uintptr(timerSlack), 0)
	}
}
