package machine

import (
	"bytes"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
)

type snapshotStream = grpc.ServerStreamingServer[common.Data]

func (n *node) EtcdSnapshot(_ *machineapi.EtcdSnapshotRequest, stream snapshotStream) error {
	return n.snapshot(stream)
}

// Req: L-07
func TestSnapshotIsLongerThanOtherResponses(t *testing.T) {
	const chunks, chunkSize = 17, 1 << 20
	n := newNode(t, theCluster())
	n.snapshot = func(stream snapshotStream) error {
		for range chunks {
			stream.Send(&common.Data{Bytes: make([]byte, chunkSize)})
		}
		return nil
	}
	var snapshot bytes.Buffer
	require.NoError(t, n.session(t, Access{Bundle: theCluster(), Role: RoleOperator}).EtcdSnapshot(t.Context(), &snapshot))
	assert.Equal(t, chunks*chunkSize, snapshot.Len())
}

type slowWriter struct{ writes int }

func (w *slowWriter) Write(data []byte) (int, error) {
	time.Sleep(2 * callTimeout)
	w.writes++
	return io.Discard.Write(data)
}

// Req: L-07
func TestOnlyUnresponsiveNodeEndsSnapshot(t *testing.T) {
	bundle := theCluster()
	synctest.Test(t, func(t *testing.T) {
		// The bundle's certificates are from the real time.
		time.Sleep(time.Until(validFrom(t, bundle)))
		n := newNode(t, bundle)
		n.snapshot = func(stream snapshotStream) error {
			stream.Send(&common.Data{Bytes: []byte("first")})
			stream.Send(&common.Data{Bytes: []byte("second")})
			<-stream.Context().Done()
			return nil
		}
		var w slowWriter
		err := n.session(t, Access{Bundle: bundle, Role: RoleOperator}).EtcdSnapshot(t.Context(), &w)
		assert.Equal(t, nodeerror.Unreachable, nodeerror.ClassOf(err))
		assert.ErrorContains(t, err, "sent nothing for 30s")
		assert.Equal(t, 2, w.writes)
	})
}

func validFrom(t *testing.T, bundle *secrets.Bundle) time.Time {
	ca, err := bundle.Certs.OS.GetCert()
	require.NoError(t, err)
	return ca.NotBefore.Add(time.Hour)
}
