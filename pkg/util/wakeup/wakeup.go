// Package wakeup wakes a goroutine that waits on a channel.
package wakeup

// Send does not block: if the channel is full, a wake-up is already pending.
func Send(channel chan<- struct{}) {
	select {
	case channel <- struct{}{}:
	default:
	}
}
