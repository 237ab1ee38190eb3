//go:build !linux

package child

import "syscall"

// sysProcAttr starts the child in its own process group. Outside Linux, the
// child continues when its parent is killed.
func sysProcAttr() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true}
}
