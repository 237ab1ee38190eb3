package networkprobe

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/fieldpod"
)

// resize changes the requests of a running probe in place. A new pod would leave its devices without supervision for some seconds.
// If the host cluster cannot do that, the size waits for the next pod.
func (c *Controller) resize(ctx context.Context, have, want *corev1.Pod, load fieldpod.Load) error {
	size := fieldpod.SizeOf(have)
	if have.Status.Phase != corev1.PodRunning {
		return nil
	}
	if load.Suits(size) || fieldpod.SameRequests(want, c.Template, size) {
		for _, condition := range have.Status.Conditions {
			if condition.Type == corev1.PodResizePending && condition.Status == corev1.ConditionTrue {
				c.warnOfSize(have, fmt.Sprintf("The probe does not get %s yet: %s", fieldpod.DescribeSize(have), condition.Message))
			}
		}
		return nil
	}
	err := c.objects.ResizePod(ctx, have, want)
	if !apierrors.IsNotFound(err) && !apierrors.IsForbidden(err) && !apierrors.IsInvalid(err) {
		return err
	}
	if size < load.Size() {
		c.warnOfSize(have, fmt.Sprintf("The probe keeps size %s. Its next pod gets %s. %s",
			size, fieldpod.DescribeSize(want), notice.Sentence(err.Error())))
	}
	return nil
}

func (c *Controller) warnOfSize(pod *corev1.Pod, message string) {
	c.events.Warn(notice.Reference("v1", "Pod", pod), v1alpha1.ReasonProbeTooSmall, message)
}
