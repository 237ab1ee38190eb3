package machine

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/siderolabs/gen/xslices"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/fieldplane/fieldplane/pkg/talos/internal/apid"
)

// OpPrograms is the operation of Client.Programs.
const OpPrograms Op = "read services and static pods"

const (
	// maxFailures limits the number of failed services.
	maxFailures = 4
	// eventsPerStart is how many of a service's latest events are searched for an exit. They cover its last start and the exit before it.
	eventsPerStart = 4
)

// Programs is the state of the services and the control plane of a node.
type Programs struct {
	// PodVersions has, for each control plane component, the PodVersion of the static pod that Talos has rendered. The kubelet starts that
	// pod some seconds later. To learn whether it runs yet, compare this value with the PodVersion of the mirror pod in Kubernetes.
	PodVersions map[string]string
	// Unrendered are the programs whose static pod does not have the settings of the running configuration. Talos accepts settings which it
	// cannot render, such as a mistyped audit policy. The previous pod then stays ready, and is missing after the next boot.
	// From Talos 1.15 on, the same applies to etcd.
	Unrendered []string
	// Failures are the services and the static pods of the control plane that have ended with an error, and are not healthy again.
	Failures []Failure
}

// DescribeFailures returns all failures in one line, or "".
func (p Programs) DescribeFailures() string {
	return strings.Join(xslices.Map(p.Failures, Failure.String), "; ")
}

// Failure is a program that does not start.
type Failure struct {
	// Program is the name of the service or the container, for example etcd or kube-apiserver.
	Program string
	// Cause has the exit code, a flag that the program does not know, and for a service the last line of its log. It has no secrets.
	Cause string
}

func (f Failure) String() string { return f.Program + " has failed: " + f.Cause }

// PodVersion returns the version in the annotations of a static pod. It changes whenever Talos restarts the pod.
func PodVersion(annotations map[string]string) string {
	return strings.Join([]string{
		annotations[constants.AnnotationStaticPodConfigVersion],
		annotations[constants.AnnotationStaticPodConfigFileVersion],
		annotations[constants.AnnotationStaticPodSecretsVersion],
	}, "/")
}

func controlPlanePrograms() []string {
	return []string{k8s.APIServerID, k8s.ControllerManagerID, k8s.SchedulerID}
}

func (s *session) Programs(ctx context.Context) (Programs, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	annotations, annotationsErr := s.podAnnotations(ctx)
	unrendered, settingsErr := s.unrenderedPods(ctx, annotations)
	services, servicesErr := s.failedServices(ctx)
	pods, podsErr := s.failedPods(ctx)
	var etcdErr error
	if len(annotations) > 0 {
		var stale bool
		if stale, etcdErr = s.etcdIsStale(ctx); stale {
			unrendered = append(unrendered, "etcd")
		}
	}
	for _, err := range []error{annotationsErr, settingsErr, servicesErr, podsErr, etcdErr} {
		if err != nil && !apid.NotProvided(err) {
			return Programs{}, s.secretReadError(ctx, OpPrograms, err)
		}
	}
	versions := map[string]string{}
	for program := range annotations {
		versions[program] = PodVersion(annotations[program])
	}
	return Programs{PodVersions: versions, Unrendered: unrendered, Failures: slices.Concat(services, pods)}, nil
}

// podAnnotations returns the annotations of the static pods that Talos has rendered, by their program.
func (s *session) podAnnotations(ctx context.Context) (map[string]map[string]string, error) {
	pods, err := safe.StateListAll[*k8s.StaticPod](ctx, s.cosi)
	if err != nil {
		return nil, err
	}
	rendered := map[string]map[string]string{}
	for pod := range pods.All() {
		name := pod.Metadata().ID()
		if !slices.Contains(controlPlanePrograms(), name) {
			continue
		}
		metadata, _ := pod.TypedSpec().Pod["metadata"].(map[string]any)
		values, _ := metadata["annotations"].(map[string]any)
		annotations := map[string]string{}
		for key, value := range values {
			annotations[key] = fmt.Sprint(value)
		}
		rendered[name] = annotations
	}
	return rendered, nil
}

func (s *session) failedServices(ctx context.Context) ([]Failure, error) {
	response, err := s.machine.ServiceList(ctx, &emptypb.Empty{})
	if len(response.GetMessages()) == 0 {
		return nil, err
	}
	var failures []Failure
	for _, service := range response.GetMessages()[0].GetServices() {
		if cause := causeOfService(service); cause != "" && len(failures) < maxFailures {
			failures = append(failures, Failure{Program: apid.Clean(service.GetId()), Cause: cause})
		}
	}
	if len(failures) == 0 {
		return nil, nil
	}
	// A cause has a line of a log, which can quote secrets from the configuration. Scrub needs the configuration to remove them, so hide
	// the cause if the configuration cannot be read.
	running, err := s.Configuration(ctx)
	for i := range failures {
		cause := apid.Scrub(failures[i].Cause, running)
		if err != nil || cause == "" {
			cause = "read its log with talosctl"
		}
		// Search more of etcd's log, because after an unknown flag its last lines are only the usage text.
		if failures[i].Program == "etcd" {
			cause = s.withUnknownFlag(ctx, cause, serviceLog("etcd"))
		}
		failures[i].Cause = cause
	}
	return failures, nil
}

// causeOfService returns why a service has failed, or "". It searches the events for an exit, because Talos keeps restarting most services,
// so that they never reach the state Failed. The result may still contain secrets.
func causeOfService(service *machineapi.ServiceInfo) string {
	events := service.GetEvents().GetEvents()
	running := service.GetState() == "Running"
	passesCheck := service.GetHealth().GetHealthy() || service.GetHealth().GetUnknown()
	works := running && passesCheck
	if len(events) == 0 || works {
		return ""
	}
	for _, event := range slices.Backward(events[max(0, len(events)-eventsPerStart):]) {
		if exit := exitOf(event.GetMsg()); exit != "" {
			return exit
		}
	}
	if service.GetState() == "Failed" {
		return events[len(events)-1].GetMsg()
	}
	return ""
}

func (s *session) failedPods(ctx context.Context) ([]Failure, error) {
	pods, err := safe.StateListAll[*k8s.StaticPodStatus](ctx, s.cosi)
	if err != nil {
		return nil, err
	}
	causes := map[string]string{}
	logs := map[string]*machineapi.LogsRequest{}
	for pod := range pods.All() {
		for _, container := range containersOf(pod) {
			// The ID of a static pod of the control plane is kube-system/PROGRAM-NODE, and its container is named PROGRAM.
			if strings.HasPrefix(pod.Metadata().ID(), "kube-system/"+container.Name+"-") {
				causes[container.Name] = causeOfContainer(container)
				logs[container.Name] = containerLog(pod.Metadata().ID(), container)
			}
		}
	}
	var failures []Failure
	for _, name := range controlPlanePrograms() {
		if causes[name] != "" {
			failures = append(failures, Failure{Program: name, Cause: s.withUnknownFlag(ctx, causes[name], logs[name])})
		}
	}
	return failures, nil
}

// containerStatus is a part of the Kubernetes type ContainerStatus.
type containerStatus struct {
	Name        string         `json:"name"`
	ContainerID string         `json:"containerID"`
	State       containerState `json:"state"`
	LastState   containerState `json:"lastState"`
}

type containerState struct {
	Waiting    *struct{} `json:"waiting"`
	Terminated *struct {
		ExitCode int `json:"exitCode"`
	} `json:"terminated"`
}

// containersOf returns nothing if the status is malformed.
func containersOf(pod *k8s.StaticPodStatus) []containerStatus {
	var containers []containerStatus
	data, err := json.Marshal(pod.TypedSpec().PodStatus["containerStatuses"])
	if err != nil || json.Unmarshal(data, &containers) != nil {
		return nil
	}
	return containers
}

// causeOfContainer returns why a container has failed, or "".
func causeOfContainer(container containerStatus) string {
	ended := container.State.Terminated
	// A container that waits for its restart has its exit code in LastState.
	if container.State.Waiting != nil {
		ended = container.LastState.Terminated
	}
	if ended == nil || ended.ExitCode == 0 {
		return ""
	}
	return fmt.Sprintf("exit code %d", ended.ExitCode)
}
