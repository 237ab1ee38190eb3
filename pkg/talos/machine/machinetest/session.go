package machinetest

import (
	"bytes"
	"context"
	"slices"
	"sync/atomic"

	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
)

// session is the machine.Client of one dial.
type session struct {
	node    *Node
	address string
	role    machine.Role
	boot    int
	closed  atomic.Bool
}

func (s *session) fail(op machine.Op, class nodeerror.Class, detail string) error {
	return &nodeerror.Error{Class: class, Address: s.address, Op: string(op), Detail: detail}
}

// do records a call and executes it between the hooks, with the node's lock.
func (s *session) do(ctx context.Context, call Call, action func() error) error {
	n := s.node
	call.Address = s.address
	call.Role = s.role
	n.mu.Lock()
	n.calls = append(n.calls, call)
	before := n.before[call.Op]
	after := n.after[call.Op]
	n.mu.Unlock()
	if err := ctx.Err(); err != nil {
		return s.fail(call.Op, nodeerror.Unreachable, err.Error())
	}

	if before != nil {
		if err := before(ctx, call); err != nil {
			return err
		}
	}
	if err := n.locked(func() error {
		if call.Op != machine.OpDial {
			if s.closed.Load() || s.boot != n.boot {
				return s.fail(call.Op, nodeerror.Unreachable, "the session's connection has ended")
			}
			if !s.role.Covers(call.Op.Role()) {
				return s.fail(call.Op, nodeerror.Denied, string(s.role)+" may not")
			}
		}
		return action()
	}); err != nil {
		return err
	}

	if after != nil {
		return after(ctx, call)
	}
	return nil
}

func (n *Node) locked(action func() error) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return action()
}

func (s *session) Identity(ctx context.Context) (hardware maintenance.Hardware, err error) {
	err = s.do(ctx, Call{Op: machine.OpIdentity}, func() error {
		hardware = s.node.hardware
		hardware.Links = slices.Clone(hardware.Links)
		hardware.Disks = slices.Clone(hardware.Disks)
		return nil
	})
	return hardware, err
}

func (s *session) Status(ctx context.Context) (status machine.Status, err error) {
	err = s.do(ctx, Call{Op: machine.OpStatus}, func() error {
		status = s.node.status
		status.Unmet = slices.Clone(status.Unmet)
		if status.ControlPlaneImages == nil {
			status.ControlPlaneImages = s.node.controlPlaneImages()
		}
		return nil
	})
	if err != nil {
		return machine.Status{}, err
	}
	return status, nil
}

func (s *session) Configuration(ctx context.Context) (config []byte, err error) {
	err = s.do(ctx, Call{Op: machine.OpConfiguration}, func() error {
		config = bytes.Clone(s.node.config)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return config, nil
}

func (s *session) NextConfiguration(ctx context.Context) (config []byte, err error) {
	err = s.do(ctx, Call{Op: machine.OpNextConfiguration}, func() error {
		if s.node.saved {
			config = bytes.Clone(s.node.nextConfig())
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return config, nil
}

func (s *session) Apply(ctx context.Context, config []byte, mode machine.Mode, dryRun bool) (result maintenance.ApplyResult, err error) {
	call := Call{Op: machine.OpApply, Mode: mode, Config: bytes.Clone(config)}
	if dryRun {
		call.Op = machine.OpTry
	}
	err = s.do(ctx, call, func() error {
		n := s.node
		n.cancelRollback() // Up to Talos 1.13, a dry run does that too.
		reboots := n.needsReboot(bytes.Clone(n.config), bytes.Clone(config))
		switch {
		case mode == machine.ModeAuto && reboots:
			mode = machine.ModeReboot
		case mode == machine.ModeAuto:
			mode = machine.ModeNoReboot
		case mode == machine.ModeNoReboot && reboots:
			return s.fail(call.Op, nodeerror.Rejected, "this needs a reboot")
		case mode != machine.ModeNoReboot && mode != machine.ModeStaged:
			return s.fail(call.Op, nodeerror.Rejected, "no such mode")
		}
		result = maintenance.ApplyResult{Mode: string(mode), Warnings: slices.Clone(n.warnings)}
		if dryRun {
			return nil
		}
		n.saved = true
		switch mode {
		case machine.ModeNoReboot:
			n.config = bytes.Clone(config)
			n.staged = nil
		case machine.ModeStaged:
			n.staged = bytes.Clone(config)
		case machine.ModeReboot:
			n.staged = bytes.Clone(config)
			n.rebootLocked()
		}
		return nil
	})
	if err != nil {
		return maintenance.ApplyResult{}, err
	}
	return result, nil
}

func (s *session) EtcdMembers(ctx context.Context) (members []machine.EtcdMember, err error) {
	err = s.do(ctx, Call{Op: machine.OpEtcdMembers}, func() error {
		if len(s.node.members) == 0 {
			return s.fail(machine.OpEtcdMembers, nodeerror.NotBootstrapped, "etcd has never run on this node")
		}
		members = slices.Clone(s.node.members)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return members, nil
}

func (s *session) Bootstrap(ctx context.Context) error {
	return s.do(ctx, Call{Op: machine.OpBootstrap}, func() error {
		if s.node.hasData {
			return s.fail(machine.OpBootstrap, nodeerror.AlreadyBootstrapped, "etcd has data on this node")
		}
		s.node.hasData = true
		s.node.members = []machine.EtcdMember{{ID: 1, Hostname: s.node.status.Hostname}}
		return nil
	})
}

func (s *session) Reboot(ctx context.Context) error {
	return s.do(ctx, Call{Op: machine.OpReboot}, func() error {
		s.node.rebootLocked()
		return nil
	})
}

func (s *session) PullImage(ctx context.Context, image machine.Image) error {
	return s.do(ctx, Call{Op: machine.OpPull, Image: image}, func() error {
		if slices.Contains(s.node.missing, image.Name) {
			return s.fail(machine.OpPull, nodeerror.Rejected, "image "+image.Name+" does not exist")
		}
		return nil
	})
}

func (s *session) Close() error {
	s.closed.Store(true)
	return nil
}
