package kubelet

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func (k *kubelet) Mirror(ctx context.Context, pods []corev1.Pod) error {
	client := k.cluster.Client().CoreV1().Pods(metav1.NamespaceSystem)
	list, err := client.List(ctx, metav1.ListOptions{FieldSelector: "spec.nodeName=" + k.nodeName()})
	if err != nil {
		return err
	}

	existing := map[string]*corev1.Pod{}
	for _, mirror := range list.Items {
		id := staticPodID(mirror)
		wanted := slices.ContainsFunc(pods, func(pod corev1.Pod) bool { return staticPodID(pod) == id })
		switch {
		case wanted:
			existing[id] = &mirror
		case id != "":
			if err := client.Delete(ctx, mirror.Name, *metav1.NewDeleteOptions(0)); err != nil {
				return err
			}
		}
	}

	for _, pod := range pods {
		mirror := existing[staticPodID(pod)]
		if mirror == nil {
			if mirror, err = k.createMirror(ctx, pod); err != nil {
				return err
			}
		}
		// The class of a pod cannot change.
		pod.Status.QOSClass = mirror.Status.QOSClass
		mirror.Status = pod.Status
		if _, err := client.UpdateStatus(ctx, mirror, metav1.UpdateOptions{}); err != nil {
			return err
		}
	}
	return nil
}

// staticPodID returns "" for a pod that is no mirror pod.
func staticPodID(pod corev1.Pod) string { return pod.Annotations[corev1.MirrorPodAnnotationKey] }

func (k *kubelet) createMirror(ctx context.Context, pod corev1.Pod) (*corev1.Pod, error) {
	core := k.cluster.Client().CoreV1()
	node, err := core.Nodes().Get(ctx, pod.Spec.NodeName, metav1.GetOptions{})
	if err != nil {
		return nil, err
	}
	pod.OwnerReferences = []metav1.OwnerReference{{APIVersion: "v1", Kind: "Node", Name: node.Name, UID: node.UID, Controller: new(true)}}
	return core.Pods(pod.Namespace).Create(ctx, &pod, metav1.CreateOptions{})
}
