//go:build robustness

package real

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/stretchr/testify/assert"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/pkg/podspec"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// repairLimit limits the start of a server or node.
const repairLimit = 2 * time.Minute

// unsupported returns the disturbances that need root, components of another version, or nodes that no other seed uses.
// The fast form has them.
func unsupported() []history.DisturbanceKind {
	return []history.DisturbanceKind{history.CutOff, history.Drained, history.PowerCut, history.NewerConfig, history.NewerMessages}
}

// Disturb affects the server, or the oldest running pod of a component.
func (f *form) Disturb(ctx context.Context, d history.Disturbance) (end func(), err error) {
	if d.Program == history.Server {
		return f.loseServer(d.Kind), nil
	}
	pods, err := runningPods(ctx)
	i := slices.IndexFunc(pods, func(pod corev1.Pod) bool { return affects(d, &pod) })
	if i < 0 {
		return func() {}, err
	}
	pod := pods[i]
	switch d.Kind {
	case history.Killed:
		signal(processesOf(pod), syscall.SIGKILL)
		return func() {}, nil
	case history.Hangs, history.Frozen:
		processes := processesOf(pod)
		signal(processes, syscall.SIGSTOP)
		return func() { signal(processes, syscall.SIGCONT) }, nil
	case history.Deleted:
		return func() {}, deletePod(ctx, pod)
	case history.NodeLost:
		return f.loseNode(pod.Spec.NodeName, pods)
	default:
		return nil, fmt.Errorf("the real form cannot cause this: %s", d)
	}
}

func (f *form) loseServer(kind history.DisturbanceKind) (end func()) {
	f.server.Lock()
	if kind == history.Frozen {
		env.Installation.Server().Signal(syscall.SIGSTOP)
		return func() {
			defer f.server.Unlock()
			env.Installation.Server().Signal(syscall.SIGCONT)
			f.repair(env.Installation.WaitAvailable)
		}
	}
	if kind == history.Terminated {
		env.Installation.Stop(f.t.Context())
	} else {
		env.Installation.Kill()
	}
	return func() {
		defer f.server.Unlock()
		f.repair(func(ctx context.Context) error {
			return errors.Join(env.Installation.StartServer(ctx), env.Installation.WaitAvailable(ctx))
		})
	}
}

// loseNode stops a kubelet and its processes, without closing their connections. At the end, all start again.
func (f *form) loseNode(node string, pods []corev1.Pod) (end func(), err error) {
	if err := env.Cluster.LoseNode(node); err != nil {
		return nil, err
	}
	pods = slices.DeleteFunc(pods, func(pod corev1.Pod) bool { return pod.Spec.NodeName != node })
	processes := processesOf(pods...)
	signal(processes, syscall.SIGSTOP)
	return func() {
		signal(processes, syscall.SIGKILL)
		f.repair(func(ctx context.Context) error { return env.Cluster.RestoreNode(ctx, node) })
	}, nil
}

// repair also works after the end of a scenario, because other seeds need the cluster.
func (f *form) repair(start func(context.Context) error) {
	ctx, cancel := context.WithTimeout(f.t.Context(), repairLimit)
	defer cancel()
	assert.NoError(f.t, start(ctx), "repair the cluster")
}

// runningPods returns the running pods of all namespaces, oldest first.
func runningPods(ctx context.Context) ([]corev1.Pod, error) {
	list, err := env.Host().CoreV1().Pods(metav1.NamespaceAll).List(ctx, metav1.ListOptions{FieldSelector: "status.phase=Running"})
	if err != nil {
		return nil, err
	}
	slices.SortStableFunc(list.Items, func(a, b corev1.Pod) int { return a.CreationTimestamp.Compare(b.CreationTimestamp.Time) })
	return list.Items, nil
}

func deletePod(ctx context.Context, pod corev1.Pod) error {
	err := env.Host().CoreV1().Pods(pod.Namespace).Delete(ctx, pod.Name, metav1.DeleteOptions{})
	if apierrors.IsNotFound(err) {
		return nil
	}
	return err
}

// affects reports whether a pod runs the component of a disturbance.
func affects(d history.Disturbance, pod *corev1.Pod) bool {
	if pod.Namespace != d.Namespace {
		return false
	}
	if d.Program == history.Probe {
		return podspec.IsProbe(pod)
	}
	return pod.Annotations[podspec.UnitAnnotation] == d.Unit
}

// processesOf returns handles, so that a later signal cannot reach another process with the same ID.
func processesOf(pods ...corev1.Pod) (processes []*os.Process) {
	for _, pod := range pods {
		for _, container := range pod.Status.ContainerStatuses {
			pid, err := strconv.Atoi(strings.TrimPrefix(container.ContainerID, "process://"))
			if err != nil || container.State.Running == nil {
				continue
			}
			if process, err := os.FindProcess(pid); err == nil {
				processes = append(processes, process)
			}
		}
	}
	return processes
}

// signal ignores processes that have ended.
func signal(processes []*os.Process, s syscall.Signal) {
	for _, process := range processes {
		_ = process.Signal(s)
	}
}
