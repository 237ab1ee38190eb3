package child

import "syscall"

// sysProcAttr starts the child in its own process group. The kernel kills the
// child when this process ends.
func sysProcAttr() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
