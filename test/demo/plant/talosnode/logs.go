package talosnode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"google.golang.org/grpc"
)

// Logs sends the log of a service or of a static pod's container. It does not follow a log.
func (a *apidAPI) Logs(req *machineapi.LogsRequest, stream grpc.ServerStreamingServer[common.Data]) error {
	lines, err := a.node.logOf(req)
	if err != nil {
		return err
	}

	// Only a negative number means all lines.
	if tail := int(req.GetTailLines()); tail >= 0 {
		lines = lines[max(len(lines)-tail, 0):]
	}

	if len(lines) == 0 {
		return nil
	}

	return stream.Send(&common.Data{Bytes: []byte(strings.Join(lines, "\n") + "\n")})
}

func (n *Node) logOf(req *machineapi.LogsRequest) ([]string, error) {
	n.mu.Lock()
	defer n.mu.Unlock()

	id := req.GetId()

	if req.GetNamespace() == constants.SystemContainerdNamespace || id == string(ProgramKubelet) {
		history := n.system.histories[id]
		if history == nil || len(history.log) == 0 {
			return nil, fmt.Errorf("log %q was not registered", id)
		}

		return slices.Clone(history.log), nil
	}

	pods, err := n.containersLocked(req.GetNamespace(), req.GetDriver())
	if err != nil {
		return nil, err
	}

	for _, pod := range pods {
		if id == pod.container() || id == pod.containerWithID() {
			// containerd writes the time and the stream before each line.
			prefix := pod.startsAt.UTC().Format(time.RFC3339Nano) + " stderr F "

			return []string{prefix + cmp.Or(pod.crash.output, string(pod.program)+" has started")}, nil
		}
	}

	return nil, fmt.Errorf("container %q not found", id)
}

// Containers lists only the containers of the static pods.
func (a *apidAPI) Containers(_ context.Context, req *machineapi.ContainersRequest) (*machineapi.ContainersResponse, error) {
	a.node.mu.Lock()
	defer a.node.mu.Unlock()

	pods, err := a.node.containersLocked(req.GetNamespace(), req.GetDriver())
	if err != nil {
		return nil, err
	}

	list := &machineapi.Container{}

	for _, pod := range pods {
		state := "CONTAINER_RUNNING"
		if pod.crash.happens() {
			state = "CONTAINER_EXITED"
		}

		list.Containers = append(list.Containers, &machineapi.ContainerInfo{
			Namespace: req.GetNamespace(), Id: pod.containerWithID(), InternalId: pod.containerID, PodId: pod.id(),
			Name: string(pod.program), Image: pod.image, Status: state,
		})
	}

	return &machineapi.ContainersResponse{Messages: []*machineapi.Container{list}}, nil
}

// containersLocked returns the static pods that have a container.
func (n *Node) containersLocked(namespace string, driver common.ContainerDriver) ([]*kubeletPod, error) {
	if driver != common.ContainerDriver_CRI {
		return nil, nil
	}

	if namespace != constants.K8sContainerdNamespace {
		return nil, errors.New("CRI inspector is supported only for K8s namespace")
	}

	return slices.DeleteFunc(n.system.plane.kubeletPods(), func(pod *kubeletPod) bool { return !pod.hasContainerAt(n.system.now) }), nil
}

func (p *kubeletPod) container() string { return p.id() + ":" + string(p.program) }

func (p *kubeletPod) containerWithID() string { return p.container() + ":" + p.containerID[:12] }
