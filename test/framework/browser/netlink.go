package browser

import (
	"fmt"
	"os/exec"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
)

// outputWithoutNetlink runs a command that cannot open netlink sockets, and returns all that it prints.
//
// Chromium ends the requests that are still connecting whenever a link of the computer changes, and other tests add and cut links.
func outputWithoutNetlink(command *exec.Cmd) (output []byte, err error) {
	done := make(chan struct{})
	go func() {
		// The command inherits the filter of this thread.
		runtime.LockOSThread()
		if err = refuseNetlink(); err == nil {
			output, err = command.CombinedOutput()
		}
		close(done)
		// No other goroutine may use the thread, and it must not end: that would kill the programs of the cluster that it has started.
		select {}
	}()
	<-done
	return output, err
}

// refuseNetlink installs a seccomp filter for the calling thread.
func refuseNetlink() error {
	const (
		load, ifEqual, answer = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, unix.BPF_RET | unix.BPF_K
		// These are offsets in struct seccomp_data, on a little-endian computer.
		call, firstArgument = 0, 16
	)
	filter := []unix.SockFilter{
		{Code: load, K: call},
		{Code: ifEqual, K: unix.SYS_SOCKET, Jf: 3},
		{Code: load, K: firstArgument},
		{Code: ifEqual, K: unix.AF_NETLINK, Jf: 1},
		{Code: answer, K: unix.SECCOMP_RET_ERRNO | uint32(unix.EAFNOSUPPORT)},
		{Code: answer, K: unix.SECCOMP_RET_ALLOW},
	}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return fmt.Errorf("give up new privileges: %w", err)
	}
	program := &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if _, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, 0, uintptr(unsafe.Pointer(program))); errno != 0 {
		return fmt.Errorf("install the seccomp filter: %w", errno)
	}
	return nil
}
