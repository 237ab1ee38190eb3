package machinetest

import (
	"context"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
)

func (s *session) BootID(ctx context.Context) (id string, err error) {
	err = s.do(ctx, Call{Op: machine.OpBootID}, func() error {
		id = "boot-" + strconv.Itoa(s.node.boot)
		return nil
	})
	return id, err
}

func (s *session) Install(ctx context.Context, image string) error {
	return s.do(ctx, Call{Op: machine.OpInstall, Image: machine.Image{Name: image}}, func() error {
		if strings.HasPrefix(s.node.status.TalosVersion, "v1.12.") {
			return s.fail(machine.OpInstall, nodeerror.Rejected, "Unimplemented")
		}
		return s.install(machine.OpInstall, image)
	})
}

func (s *session) Upgrade(ctx context.Context, image string, force bool) error {
	return s.do(ctx, Call{Op: machine.OpUpgrade, Image: machine.Image{Name: image}}, func() error {
		if len(s.node.members) == 2 && !force {
			return s.fail(machine.OpUpgrade, nodeerror.NodeError, "etcd would lose its quorum")
		}
		err := s.install(machine.OpUpgrade, image)
		if err == nil {
			s.node.rebootLocked()
		}
		return err
	})
}

// install makes an image the Talos of the next boot. The caller must hold the lock.
func (s *session) install(op machine.Op, image string) error {
	if slices.Contains(s.node.missing, image) {
		return s.fail(op, nodeerror.Rejected, "image "+image+" does not exist")
	}
	s.node.installed = image
	return nil
}

// bootInstalled starts the Talos that install has written, if any. The caller must hold the lock.
func (n *Node) bootInstalled() {
	if n.installed != "" {
		// The image of a factory ends with SCHEMATIC:VERSION.
		n.status.Schematic, n.status.TalosVersion, _ = strings.Cut(path.Base(n.installed), ":")
		n.installed = ""
	}
}

func (s *session) PowerCycle(ctx context.Context) error {
	return s.do(ctx, Call{Op: machine.OpPowerCycle}, func() error {
		s.node.rebootLocked()
		return nil
	})
}

func (s *session) Reset(ctx context.Context) error {
	return s.do(ctx, Call{Op: machine.OpReset}, func() error {
		s.node.erased = true
		s.node.members = nil
		s.node.hasData = false
		s.node.rebootLocked()
		return nil
	})
}

func (s *session) ForfeitLeadership(ctx context.Context) error {
	return s.do(ctx, Call{Op: machine.OpForfeitLeadership}, func() error { return nil })
}

// RemoveEtcdMember changes only the list of this node. A hook can change the other nodes.
func (s *session) RemoveEtcdMember(ctx context.Context, id uint64) error {
	return s.do(ctx, Call{Op: machine.OpRemoveEtcdMember, Member: id}, func() error {
		s.node.members = slices.DeleteFunc(s.node.members, func(member machine.EtcdMember) bool { return member.ID == id })
		return nil
	})
}

// Status returns the status of the node.
func (n *Node) Status() machine.Status {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.status
}
