package hosted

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
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/pkg/controllers/physical/fieldpod"
)

// noRoomFor is how long new pods of a program get a smaller size after one found no room.
const noRoomFor = time.Minute

// Room starts a pod with a smaller size if the nodes or a quota have no room for the wanted one. A program with small requests is better
// than none.
type Room struct {
	objects  Objects
	template corev1.PodTemplateSpec
	clock    clock.PassiveClock

	mu sync.Mutex
	// lacking has the time at which the last pod of a program found no node.
	lacking map[types.NamespacedName]time.Time
}

// NewRoom returns a Room for the pods that are built with a template.
func NewRoom(objects Objects, template corev1.PodTemplateSpec, c clock.PassiveClock) *Room {
	return &Room{objects: objects, template: template, clock: c, lacking: map[types.NamespacedName]time.Time{}}
}

// Create is CreatePod, with the size fallback if there is no room. It then returns why.
func (r *Room) Create(
	ctx context.Context, program types.NamespacedName, want *corev1.Pod, fallback fieldpod.Size,
) (foreign *corev1.Pod, why string, err error) {
	if !r.shrinks(want, fallback) {
		foreign, err = r.objects.CreatePod(ctx, want)
		return foreign, "", err
	}
	why = NoRoom(want)
	if !r.lacks(program) {
		if foreign, err = r.objects.CreatePod(ctx, want); !IsRefusal(err) {
			return foreign, "", err
		}
		why = Refused(want, err)
	}
	smaller := want.DeepCopy()
	fieldpod.SetSize(smaller, r.template, fallback)
	if foreign, err = r.objects.CreatePod(ctx, smaller); foreign != nil || err != nil {
		return foreign, "", err
	}
	return nil, fmt.Sprintf("The pod starts with size %s. %s", fallback, why), nil
}

// Withdraw deletes a pod that finds no room, if the size fallback is smaller. The next Create then uses that size.
func (r *Room) Withdraw(ctx context.Context, program types.NamespacedName, have, want *corev1.Pod, fallback fieldpod.Size) error {
	if !LacksRoom(have) || have.DeletionTimestamp != nil {
		return nil
	}
	built := want.DeepCopy()
	fieldpod.SetSize(built, r.template, fieldpod.SizeOf(have))
	if !r.shrinks(built, fallback) {
		return nil
	}
	r.mu.Lock()
	r.lacking[program] = r.clock.Now()
	r.mu.Unlock()
	return r.objects.DeletePod(ctx, have, false, NoRoom(have))
}

// TooSmall returns a warning if a running pod requests less than the wanted one, or "".
func (r *Room) TooSmall(have, want *corev1.Pod) string {
	size := fieldpod.SizeOf(have)
	if have.Status.Phase != corev1.PodRunning || !r.shrinks(want, size) {
		return ""
	}
	return fmt.Sprintf("Pod %s has size %s, but needs %s. If a node has room, delete the pod while its Units are Idle",
		have.Name, size, fieldpod.DescribeSize(want))
}

func (r *Room) shrinks(pod *corev1.Pod, fallback fieldpod.Size) bool {
	return fallback < fieldpod.SizeOf(pod) && !fieldpod.SameRequests(pod, r.template, fallback)
}

func (r *Room) lacks(program types.NamespacedName) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.lacking, func(_ types.NamespacedName, at time.Time) bool { return r.clock.Since(at) >= noRoomFor })
	_, lacks := r.lacking[program]
	return lacks
}

// LacksRoom reports whether the scheduler found a node too full for the requests of a pod, and no other one. Only its message shows that.
func LacksRoom(pod *corev1.Pod) bool {
	return Unschedulable(pod) && slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return strings.Contains(c.Message, "Insufficient cpu") || strings.Contains(c.Message, "Insufficient memory")
	})
}

// NoRoom explains that no node takes the requests of a pod.
func NoRoom(pod *corev1.Pod) string {
	return "No node has room for " + fieldpod.DescribeSize(pod) + ": add a node, or remove other pods"
}

// IsRefusal reports whether the host cluster does not admit a pod. A quota returns Forbidden, and a webhook BadRequest. A policy returns
// Invalid, and so does a request above the default limit of a LimitRange.
func IsRefusal(err error) bool {
	return apierrors.IsForbidden(err) || apierrors.IsBadRequest(err) || apierrors.IsInvalid(err)
}

// Refused explains that the host cluster forbids a pod, for example because of a quota.
func Refused(pod *corev1.Pod, err error) string {
	return fmt.Sprintf("The host cluster refuses %s: %v", fieldpod.DescribeSize(pod), err)
}
