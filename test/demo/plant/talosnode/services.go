package talosnode

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/cosi-project/runtime/pkg/resource"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/resources/v1alpha1"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/timestamppb"
)

const (
	serviceRunning = "Running"
	// lastLogLimit is the number of bytes of a program's output that the state of its service shows.
	lastLogLimit = 512
)

// serviceState is the state of a service of Talos. The zero value means that Talos has not loaded the service.
type serviceState struct {
	// state and message are those of its last event.
	state, message string
	// healthProblem is the result of the health check of a running service.
	healthProblem string
	crash         crash
}

func (s serviceState) runs() bool { return s.state == serviceRunning }

func (s serviceState) healthy() bool { return s.runs() && s.healthProblem == "" }

func runningService() serviceState {
	return serviceState{state: serviceRunning, message: "Health check successful"}
}

func unhealthyService(problem string) serviceState {
	return serviceState{state: serviceRunning, message: "Health check failed: " + problem, healthProblem: problem}
}

func serviceWithoutTime() serviceState {
	return serviceState{state: "Waiting", message: "Waiting for time sync"}
}

func preparingService() serviceState {
	return serviceState{state: "Preparing", message: "Running pre state"}
}

func finishedService() serviceState {
	return serviceState{state: "Finished", message: "Service finished successfully"}
}

// failedService is a service that Talos could not prepare. Talos does not try again.
func failedService(cause string) serviceState {
	return serviceState{state: "Failed", message: "Failed to run pre stage: " + cause}
}

func serviceWithoutImage(image string) serviceState {
	return failedService(fmt.Sprintf("failed to pull image %[1]q: %[1]s: not found", image))
}

// crashedService is a service between two of its endless attempts.
func crashedService(program Program, c crash) serviceState {
	lastLog := c.output
	for len(lastLog) > lastLogLimit {
		_, lastLog, _ = strings.Cut(lastLog, "\n")
	}

	const format = "Error running Containerd(%[1]s), going to restart forever: task %[1]q failed: exit code %[2]d (last log %[3]q)"

	return serviceState{state: "Waiting", message: fmt.Sprintf(format, program, c.exitCode, lastLog), crash: c}
}

// service is a service with its state.
type service struct {
	serviceState

	id string
}

// servicesLocked returns the services that the node needs in its stage, sorted by their ids.
func (n *Node) servicesLocked() []service {
	all := []service{{runningService(), "apid"}, {runningService(), "containerd"}, {runningService(), "machined"}}
	boots := n.stage == StageRunning || (n.system.unattended && n.system.installs)

	if !boots || n.fault == FaultTakeover {
		return all
	}

	var cri serviceState

	switch {
	case n.system.mounted && n.waitsForTPMLocked():
		cri = serviceState{state: "Waiting", message: "Waiting for the TPM to be locked"}
	case n.system.mounted:
		cri = runningService()
	}

	all = append(all, service{cri, "cri"}, service{n.kubeletStateLocked(), string(ProgramKubelet)})
	if n.active.Machine().Type().IsControlPlane() {
		all = append(all, service{n.etcdStateLocked(), string(ProgramEtcd)}, service{n.trustdStateLocked(), "trustd"})
	}

	slices.SortFunc(all, func(a, b service) int { return strings.Compare(a.id, b.id) })

	return all
}

// serviceResourcesLocked returns a resource for each service that runs. Talos has none for the others.
func (n *Node) serviceResourcesLocked() []resource.Resource {
	var out []resource.Resource

	for _, s := range n.servicesLocked() {
		if s.runs() {
			r := v1alpha1.NewService(s.id)
			*r.TypedSpec() = v1alpha1.ServiceSpec{Running: true, Healthy: s.healthy()}
			out = append(out, r)
		}
	}

	return out
}

// serviceHistory is the past of a service in this boot.
type serviceHistory struct {
	last   serviceState
	events []*machineapi.ServiceEvent
	log    []string
}

func (n *Node) recordServicesLocked() {
	if n.system.histories == nil {
		n.system.histories = map[string]*serviceHistory{}
	}

	for _, s := range n.servicesLocked() {
		if n.system.histories[s.id] == nil {
			n.system.histories[s.id] = &serviceHistory{}
		}

		history := n.system.histories[s.id]
		if history.last == s.serviceState {
			continue
		}

		if s.crash.happens() {
			history.log = append(history.log, strings.Split(s.crash.output, "\n")...)
		} else if s.runs() && !history.last.runs() {
			history.log = append(history.log, s.id+" has started")
		}

		event := &machineapi.ServiceEvent{State: s.state, Msg: s.message, Ts: timestamppb.New(n.localTime())}
		history.events = append(history.events, event)
		history.last = s.serviceState
	}
}

func (a *apidAPI) ServiceList(context.Context, *emptypb.Empty) (*machineapi.ServiceListResponse, error) {
	n := a.node

	n.mu.Lock()
	defer n.mu.Unlock()

	n.refreshLocked()

	list := &machineapi.ServiceList{}

	for _, s := range n.servicesLocked() {
		if s.state == "" {
			continue
		}

		info := &machineapi.ServiceInfo{Id: s.id, State: s.state, Health: s.health(), Events: &machineapi.ServiceEvents{}}
		if history := n.system.histories[s.id]; history != nil {
			info.Events.Events = slices.Clone(history.events)
		}

		list.Services = append(list.Services, info)
	}

	return &machineapi.ServiceListResponse{Messages: []*machineapi.ServiceList{list}}, nil
}

func (s serviceState) health() *machineapi.ServiceHealth {
	switch {
	case s.runs():
		return &machineapi.ServiceHealth{Healthy: s.healthy(), LastMessage: s.healthProblem}
	case s.crash.happens():
		return &machineapi.ServiceHealth{LastMessage: "service not running"}
	default:
		return &machineapi.ServiceHealth{Unknown: true}
	}
}

// ServiceRestart restarts only the kubelet. Talos refuses it for etcd, so that only a reboot gives etcd new flags.
func (a *apidAPI) ServiceRestart(_ context.Context, req *machineapi.ServiceRestartRequest) (*machineapi.ServiceRestartResponse, error) {
	n := a.node

	n.mu.Lock()
	defer n.mu.Unlock()

	if req.GetId() != string(ProgramKubelet) || n.stage != StageRunning {
		return nil, fmt.Errorf("service %q doesn't support restart operation via API", req.GetId())
	}

	n.refreshLocked()
	n.restartKubeletLocked()
	n.refreshLocked()

	return &machineapi.ServiceRestartResponse{Messages: []*machineapi.ServiceRestart{{Resp: `Service "kubelet" restarted`}}}, nil
}
