package machinetest

import (
	"bytes"
	"context"
	"time"

	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
)

// OnRollback sets a hook that is called after the timeout of a trial.
func (n *Node) OnRollback(hook func()) *Node { return n.set(func() { n.onRollback = hook }) }

func (s *session) ApplyOnTrial(ctx context.Context, config []byte, timeout time.Duration) error {
	return s.do(ctx, Call{Op: machine.OpApply, Mode: machine.ModeTry, Config: bytes.Clone(config)}, func() error {
		n := s.node
		if n.needsReboot(bytes.Clone(n.config), bytes.Clone(config)) {
			return s.fail(machine.OpApply, nodeerror.Rejected, "this needs a reboot")
		}
		n.rollBackAfter(timeout)
		n.staged = n.nextConfig()
		n.config = bytes.Clone(config)
		return nil
	})
}

// rollBackAfter returns to the running configuration later, even if that is on trial itself.
func (n *Node) rollBackAfter(timeout time.Duration) {
	previous := n.config
	n.cancelRollback()
	n.rollback = time.AfterFunc(timeout, func() {
		var hook func()
		n.set(func() {
			n.config = previous
			if bytes.Equal(n.staged, previous) {
				n.staged = nil
			}
			hook = n.onRollback
		})
		hook()
	})
}

func (n *Node) cancelRollback() {
	if n.rollback != nil {
		n.rollback.Stop()
	}
}

func (n *Node) nextConfig() []byte {
	if n.staged != nil {
		return n.staged
	}
	return n.config
}
