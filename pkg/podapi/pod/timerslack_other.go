//go:build !linux

package pod

// SetTimerSlack does nothing, because only Linux has that setting.
func SetTimerSlack() {}
