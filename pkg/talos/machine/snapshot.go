package machine

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
)

// OpEtcdSnapshot is the operation of Client.EtcdSnapshot and Client.EtcdIndex.
const OpEtcdSnapshot Op = "read etcd snapshot"

// maxSnapshotBytes keeps a node from filling the target of backups. etcd recommends at most 8 GiB.
const maxSnapshotBytes = 16 << 30

var errStalled = fmt.Errorf("the node sent nothing for %s", callTimeout)

func (s *session) EtcdSnapshot(ctx context.Context, w io.Writer) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stalled := time.AfterFunc(callTimeout, func() { cancel(errStalled) })
	defer stalled.Stop()

	s.channel.Allow(maxSnapshotBytes)
	stream, err := s.machine.EtcdSnapshot(ctx, &machineapi.EtcdSnapshotRequest{})
	if err != nil {
		return s.readError(ctx, OpEtcdSnapshot, err)
	}
	for {
		data, err := stream.Recv()
		// Stop the timer during the write, so that a slow writer does not make the node look stalled.
		stalled.Stop()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case errors.Is(context.Cause(ctx), errStalled):
			return s.failure(OpEtcdSnapshot, nodeerror.Unreachable, errStalled.Error())
		case err != nil:
			return s.readError(ctx, OpEtcdSnapshot, err)
		}
		if _, err := w.Write(data.GetBytes()); err != nil {
			return err
		}
		stalled.Reset(callTimeout)
	}
}

func (s *session) EtcdIndex(ctx context.Context) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	response, err := client.FilterMessages(s.machine.EtcdStatus(ctx, &emptypb.Empty{}))
	if err != nil {
		return 0, s.readError(ctx, OpEtcdSnapshot, err)
	}
	if len(response.GetMessages()) == 0 {
		return 0, s.failure(OpEtcdSnapshot, nodeerror.NodeError, "etcd returned no status")
	}
	return response.GetMessages()[0].GetMemberStatus().GetRaftIndex(), nil
}
