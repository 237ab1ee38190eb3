package machine

import (
	"context"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/constants"
)

const (
	// logLines is the number of last lines that are searched. etcd prints about 30 lines of usage after the cause.
	logLines = 50
	// maxLogBytes limits the bytes that are read of one log.
	maxLogBytes = 64 << 10
)

func serviceLog(name string) *machineapi.LogsRequest {
	return &machineapi.LogsRequest{Namespace: constants.SystemContainerdNamespace, Id: name, TailLines: logLines}
}

// containerLog requests the log of a container's last start. pod is "NAMESPACE/NAME".
func containerLog(pod string, container containerStatus) *machineapi.LogsRequest {
	const shortID = 12
	_, id, _ := strings.Cut(container.ContainerID, "://")
	return &machineapi.LogsRequest{
		Namespace: constants.K8sContainerdNamespace, Driver: common.ContainerDriver_CRI, TailLines: logLines,
		Id: pod + ":" + container.Name + ":" + id[:min(len(id), shortID)],
	}
}

// withUnknownFlag adds the flag that a program has refused to the cause of its failure. It takes no other text from the log, which can
// quote the secrets of a previous configuration. A log that cannot be read adds nothing.
func (s *session) withUnknownFlag(ctx context.Context, cause string, log *machineapi.LogsRequest) string {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := s.machine.Logs(ctx, log)
	var text []byte
	for err == nil && len(text) < maxLogBytes {
		var data *common.Data
		data, err = stream.Recv()
		text = append(text, data.GetBytes()...)
	}
	if flag := unknownFlagIn(string(text)); flag != "" {
		return "unknown flag " + flag + ", " + cause
	}
	return cause
}
