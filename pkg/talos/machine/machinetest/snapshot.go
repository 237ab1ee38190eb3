package machinetest

import (
	"bytes"
	"context"
	"io"

	"github.com/fieldplane/fieldplane/pkg/talos/machine"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
)

// SetSnapshot sets the bytes that EtcdSnapshot sends. Like a real node, it reports no error if they are incomplete.
func (n *Node) SetSnapshot(snapshot []byte) *Node {
	return n.set(func() { n.snapshot = bytes.Clone(snapshot) })
}

func (s *session) EtcdSnapshot(ctx context.Context, w io.Writer) error {
	var snapshot []byte
	err := s.do(ctx, Call{Op: machine.OpEtcdSnapshot}, func() error {
		if !s.node.hasData {
			return s.fail(machine.OpEtcdSnapshot, nodeerror.NodeError, "etcd does not run")
		}
		snapshot = s.node.snapshot
		return nil
	})
	if err == nil {
		_, err = w.Write(snapshot)
	}
	return err
}

// SetEtcdIndex sets the result of EtcdIndex.
func (n *Node) SetEtcdIndex(index uint64) *Node {
	return n.set(func() { n.index = index })
}

func (s *session) EtcdIndex(ctx context.Context) (index uint64, err error) {
	err = s.do(ctx, Call{Op: machine.OpEtcdSnapshot}, func() error {
		index = s.node.index
		return nil
	})
	return index, err
}
