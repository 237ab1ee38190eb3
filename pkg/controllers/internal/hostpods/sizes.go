package hostpods

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/podspec"
)

// downsizePeriod is how long new pods of a program get a smaller size after one found no capacity.
const downsizePeriod = time.Minute

// Sizer creates pods with smaller resource requests if the wanted ones do not fit, because a small pod is better than none. The requests
// come in sizes: xs, s, m, l and so on. A pod of size l can fail in two ways:
//   - The API server refuses it, for example because of a quota. Create then tries m, s and xs in the same call.
//   - It is created, but the scheduler finds no node with enough capacity. A later reconcile calls Withdraw, which deletes the pod and
//     remembers its size. The next Create begins with m.
//
// The parameter program identifies the probe or the runtime across these attempts.
type Sizer struct {
	objects  Objects
	template corev1.PodTemplateSpec
	clock    clock.PassiveClock

	mu sync.Mutex
	// withdrawn has the last pod of each program that found no node.
	withdrawn map[types.NamespacedName]withdrawal
}

type withdrawal struct {
	size podspec.Size
	at   time.Time
}

// NewSizer returns a Sizer for the pods that are built with a template.
func NewSizer(objects Objects, template corev1.PodTemplateSpec, c clock.PassiveClock) *Sizer {
	return &Sizer{objects: objects, template: template, clock: c, withdrawn: map[types.NamespacedName]withdrawal{}}
}

// Create is like Objects.CreatePod. If there is no capacity, it tries smaller sizes down to minSize.
// unowned is a pod that has the wanted name, but does not belong to fieldplane.
// If the pod starts smaller than wanted, why has the explanation for users.
func (r *Sizer) Create(
	ctx context.Context, program types.NamespacedName, want *corev1.Pod, minSize podspec.Size,
) (unowned *corev1.Pod, why string, err error) {
	wanted := podspec.SizeOf(want)
	size := wanted
	if last, found := r.lastWithdrawal(program); found {
		// The scheduler found no capacity for the previous pod, so begin one size below it.
		nextSmaller := max(minSize, last.size-1)
		size = min(wanted, nextSmaller)
		why = NoCapacity(want)
	}
	// While the host cluster refuses the pod, for example because of a quota, try the next smaller size.
	for ; ; size-- {
		pod := r.shrunk(want, size)
		unowned, err = r.objects.CreatePod(ctx, pod)
		trySmaller := IsRefusal(err) && r.requestsMoreThan(pod, minSize)
		if !trySmaller {
			break
		}
		why = Refused(pod, err)
	}
	if unowned != nil || err != nil {
		return unowned, "", err
	}
	if size == wanted {
		return nil, "", nil
	}
	return nil, fmt.Sprintf("The pod starts with size %s. %s", size, why), nil
}

// shrunk returns a copy of want with at most the given size. A smaller copy notes the wanted size in an annotation.
func (r *Sizer) shrunk(want *corev1.Pod, size podspec.Size) *corev1.Pod {
	pod := want.DeepCopy()
	if wanted := podspec.SizeOf(want); size < wanted {
		podspec.SetSize(pod, r.template, size)
		metav1.SetMetaDataAnnotation(&pod.ObjectMeta, podspec.WantedSizeAnnotation, wanted.String())
	}
	return pod
}

// Withdraw deletes a pod that finds no capacity, if it is larger than minSize. The next Create then tries the next smaller size.
func (r *Sizer) Withdraw(ctx context.Context, program types.NamespacedName, have, want *corev1.Pod, minSize podspec.Size) error {
	if !LacksCapacity(have) || have.DeletionTimestamp != nil {
		return nil
	}
	// Rebuild the pod in its present size for the comparison, because admission may have changed the requests of the stored pod.
	built := want.DeepCopy()
	podspec.SetSize(built, r.template, podspec.SizeOf(have))
	if !r.requestsMoreThan(built, minSize) {
		return nil
	}
	r.mu.Lock()
	r.withdrawn[program] = withdrawal{size: podspec.SizeOf(have), at: r.clock.Now()}
	r.mu.Unlock()
	return r.objects.DeletePod(ctx, have, NoCapacity(have))
}

// Outgrown reports whether a running pod should be replaced by a larger one. It compares with the size that the pod needed at its creation,
// not with the size that it got. A pod that needed m, but found capacity only for s, is outgrown only when it needs l. Replacing it while
// it still needs m would result in s again, in an endless loop.
func (r *Sizer) Outgrown(have, want *corev1.Pod) bool {
	return have.Status.Phase == corev1.PodRunning && r.requestsMoreThan(want, podspec.WantedSizeOf(have))
}

// TooSmall returns a warning if a running pod requests less than the wanted one, or "".
func (r *Sizer) TooSmall(have, want *corev1.Pod) string {
	size := podspec.SizeOf(have)
	if have.Status.Phase != corev1.PodRunning || !r.requestsMoreThan(want, size) {
		return ""
	}
	advice := "Free capacity for it. Then delete the pod while its Units are Idle"
	if r.Outgrown(have, want) {
		advice = "The server replaces it when no active Unit depends on it"
	}
	return fmt.Sprintf("Pod %s has size %s, but needs %s. %s", have.Name, size, podspec.DescribeSize(want), advice)
}

// requestsMoreThan reports whether a pod from podspec.Build requests more than it would with the given size. Comparing the sizes is not
// enough, because the template of the administrator may fix the requests.
func (r *Sizer) requestsMoreThan(pod *corev1.Pod, size podspec.Size) bool {
	return size < podspec.SizeOf(pod) && !podspec.SameRequests(pod, r.template, size)
}

func (r *Sizer) lastWithdrawal(program types.NamespacedName) (withdrawal, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.withdrawn, func(_ types.NamespacedName, w withdrawal) bool { return r.clock.Since(w.at) >= downsizePeriod })
	last, found := r.withdrawn[program]
	return last, found
}

// LacksCapacity reports whether a pod is unschedulable because a node lacks CPU or memory. It searches the scheduler's message, because no
// field has this cause.
func LacksCapacity(pod *corev1.Pod) bool {
	return Unschedulable(pod) && slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return strings.Contains(c.Message, "Insufficient cpu") || strings.Contains(c.Message, "Insufficient memory")
	})
}

// NoCapacity explains that no node takes the requests of a pod.
func NoCapacity(pod *corev1.Pod) string {
	return "No node has capacity for " + podspec.DescribeSize(pod) + ": add a node, or remove other pods"
}

// IsRefusal reports whether the host cluster does not admit a pod. A quota returns Forbidden, and a webhook BadRequest. A policy returns
// Invalid, and so does a request above the default limit of a LimitRange.
func IsRefusal(err error) bool {
	rejected := apierrors.IsForbidden(err) || apierrors.IsBadRequest(err)
	return rejected || apierrors.IsInvalid(err)
}

// Refused explains that the host cluster forbids a pod, for example because of a quota.
func Refused(pod *corev1.Pod, err error) string {
	return fmt.Sprintf("The host cluster refuses %s: %v", podspec.DescribeSize(pod), err)
}
