package hostpods

import (
	"context"
	"encoding/json"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/klog/v2"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/caches"
	"github.com/fieldplane/fieldplane/pkg/podspec"
)

// Objects creates, updates and deletes the pods and ConfigMaps of one program.
type Objects struct {
	Host kubernetes.Interface
	// Installation returns the id of this fieldplane installation, or an error if the store (etcd) has lost its data or belongs to another
	// installation. With such a store, all pods would seem to be unneeded. So each method calls Installation before it changes anything.
	Installation func(context.Context) (string, error)
	// Ours reports whether the server created an object for the program. Objects never changes or deletes others.
	Ours func(metav1.Object) bool
	// Program is the name in the log, such as "probe".
	Program string
	// PriorityClass returns the class of a new pod that has none. It may be nil. It is not in the spec hash, so it replaces no pod.
	PriorityClass func() string
}

// ownedByInstallation reports whether this installation made the object.
func (o Objects) ownedByInstallation(object metav1.Object, installation string) bool {
	return o.Ours(object) && object.GetLabels()[podspec.InstallationLabel] == installation
}

// EnsureConfigMap creates or updates a ConfigMap, and returns it as stored. have is the cached ConfigMap or nil, and describe sets the
// content. If a ConfigMap of another owner has the name, that ConfigMap is returned as unowned and is not changed. All results are nil if
// the ConfigMap cannot be created because its namespace is being deleted.
func (o Objects) EnsureConfigMap(
	ctx context.Context, namespace, name string, have *corev1.ConfigMap, describe func(*corev1.ConfigMap),
) (stored, unowned *corev1.ConfigMap, err error) {
	if have == nil {
		return o.createConfigMap(ctx, namespace, name, describe)
	}
	updated := have.DeepCopy()
	describe(updated)
	if equality.Semantic.DeepEqual(have, updated) {
		return have, nil, nil
	}
	if _, err := o.Installation(ctx); err != nil {
		return nil, nil, err
	}
	// The resourceVersion is that of the cache, so a server with an old cache cannot overwrite a newer version.
	updated, err = o.Host.CoreV1().ConfigMaps(namespace).Update(ctx, updated, metav1.UpdateOptions{})
	if err != nil {
		return nil, nil, fmt.Errorf("update ConfigMap %s/%s: %w", namespace, name, err)
	}
	return updated, nil, nil
}

func (o Objects) createConfigMap(
	ctx context.Context, namespace, name string, describe func(*corev1.ConfigMap),
) (stored, unowned *corev1.ConfigMap, err error) {
	client := o.Host.CoreV1().ConfigMaps(namespace)
	installation, err := o.Installation(ctx)
	if err != nil {
		return nil, nil, err
	}
	wanted := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name}}
	describe(wanted)
	metav1.SetMetaDataLabel(&wanted.ObjectMeta, podspec.InstallationLabel, installation)
	created, err := client.Create(ctx, wanted, metav1.CreateOptions{})
	switch {
	case err == nil:
		klog.FromContext(ctx).Info("Created a ConfigMap", "for", o.Program, "configMap", klog.KObj(created))
		return created, nil, nil
	case apierrors.IsAlreadyExists(err):
		live, getErr := client.Get(ctx, name, metav1.GetOptions{})
		if getErr != nil {
			return nil, nil, fmt.Errorf("ConfigMap %s/%s: %w", namespace, name, getErr)
		}
		if o.ownedByInstallation(live, installation) {
			return nil, nil, fmt.Errorf("ConfigMap %s/%s: the cache does not have it yet", namespace, name)
		}
		return nil, live, nil
	default:
		return nil, nil, ignoreTerminating(fmt.Errorf("create ConfigMap %s/%s: %w", namespace, name, err))
	}
}

// DeleteConfigMap deletes a ConfigMap, but not a new one of the same name.
func (o Objects) DeleteConfigMap(ctx context.Context, configMap *corev1.ConfigMap) error {
	if configMap.DeletionTimestamp != nil {
		return nil
	}
	if _, err := o.Installation(ctx); err != nil {
		return err
	}
	klog.FromContext(ctx).Info("Deleting a ConfigMap", "for", o.Program, "configMap", klog.KObj(configMap))
	options := metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &configMap.UID}}
	err := o.Host.CoreV1().ConfigMaps(configMap.Namespace).Delete(ctx, configMap.Name, options)
	if err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("delete ConfigMap %s/%s: %w", configMap.Namespace, configMap.Name, err)
	}
	return nil
}

// CreatePod creates a pod. If a pod of another owner has the name, it returns that one as unowned and does not change it.
func (o Objects) CreatePod(ctx context.Context, want *corev1.Pod) (unowned *corev1.Pod, err error) {
	installation, err := o.Installation(ctx)
	if err != nil {
		return nil, err
	}
	metav1.SetMetaDataLabel(&want.ObjectMeta, podspec.InstallationLabel, installation)
	if want.Spec.PriorityClassName == "" && o.PriorityClass != nil {
		want.Spec.PriorityClassName = o.PriorityClass()
	}
	client := o.Host.CoreV1().Pods(want.Namespace)
	created, err := client.Create(ctx, want, metav1.CreateOptions{})
	switch {
	case err == nil:
		klog.FromContext(ctx).Info("Created a pod", "for", o.Program, "pod", klog.KObj(created), "nodeSelector", want.Spec.NodeSelector)
		return nil, nil
	case apierrors.IsAlreadyExists(err):
		live, err := client.Get(ctx, want.Name, metav1.GetOptions{})
		if err != nil {
			return nil, fmt.Errorf("pod %s/%s: %w", want.Namespace, want.Name, err)
		}
		if o.ownedByInstallation(live, installation) {
			return nil, fmt.Errorf("pod %s/%s: the cache does not have it yet", want.Namespace, want.Name)
		}
		return live, nil
	default:
		return nil, ignoreTerminating(fmt.Errorf("create pod %s/%s: %w", want.Namespace, want.Name, err))
	}
}

// PatchConfigHash makes the kubelet refresh the mounted ConfigMap at once.
func (o Objects) PatchConfigHash(ctx context.Context, pod *corev1.Pod, configHash string) error {
	return o.Annotate(ctx, pod, podspec.ConfigHashAnnotation, configHash)
}

// Annotate sets an annotation of a pod, unless it has that value.
func (o Objects) Annotate(ctx context.Context, pod *corev1.Pod, key, value string) error {
	if pod.Annotations[key] == value {
		return nil
	}
	if _, err := o.Installation(ctx); err != nil {
		return err
	}
	// Encoding strings never fails.
	patch, _ := json.Marshal(map[string]any{"metadata": map[string]any{"uid": pod.UID, "annotations": map[string]string{key: value}}})
	_, err := o.Host.CoreV1().Pods(pod.Namespace).Patch(ctx, pod.Name, types.MergePatchType, patch, metav1.PatchOptions{})
	if err != nil {
		return fmt.Errorf("patch pod %s/%s: %w", pod.Namespace, pod.Name, err)
	}
	return nil
}

// RetirePod deletes a pod that is no longer needed. If its node is lost, it does not wait for the kubelet.
func (o Objects) RetirePod(ctx context.Context, nodes caches.Nodes, pod *corev1.Pod, reason string) error {
	node, err := NodeOf(ctx, o.Host, nodes, pod)
	switch {
	case err != nil:
		return err
	case node.Lost:
		return o.ForceDeletePod(ctx, pod, reason)
	case pod.DeletionTimestamp != nil:
		return nil
	default:
		return o.DeletePod(ctx, pod, reason)
	}
}

// DeletePod deletes a pod, but not a new one of the same name.
func (o Objects) DeletePod(ctx context.Context, pod *corev1.Pod, reason string) error {
	return o.deletePod(ctx, pod, reason, metav1.DeleteOptions{})
}

// ForceDeletePod is like DeletePod, but does not wait for the kubelet.
func (o Objects) ForceDeletePod(ctx context.Context, pod *corev1.Pod, reason string) error {
	return o.deletePod(ctx, pod, reason, metav1.DeleteOptions{GracePeriodSeconds: new(int64(0))})
}

func (o Objects) deletePod(ctx context.Context, pod *corev1.Pod, reason string, options metav1.DeleteOptions) error {
	if _, err := o.Installation(ctx); err != nil {
		return err
	}
	force := options.GracePeriodSeconds != nil
	klog.FromContext(ctx).Info("Deleting a pod", "for", o.Program, "pod", klog.KObj(pod), "reason", reason, "force", force)
	options.Preconditions = &metav1.Preconditions{UID: &pod.UID}
	err := o.Host.CoreV1().Pods(pod.Namespace).Delete(ctx, pod.Name, options)
	if err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("delete pod %s/%s: %w", pod.Namespace, pod.Name, err)
	}
	return nil
}

// ignoreTerminating ignores the error of a create in a namespace that is being deleted.
func ignoreTerminating(err error) error {
	if apierrors.HasStatusCause(err, corev1.NamespaceTerminatingCause) || apierrors.IsNotFound(err) {
		return nil
	}
	return err
}

// Owner returns the reference to the owner of a pod or ConfigMap.
// With it the garbage collector of the host cluster deletes them even if this server does not run.
// It does not delay the deletion of the owner.
func Owner(kind string, owner metav1.Object) *metav1.OwnerReference {
	return &metav1.OwnerReference{
		APIVersion: v1alpha1.SchemeGroupVersion.String(), Kind: kind, Name: owner.GetName(), UID: owner.GetUID(), Controller: new(true),
	}
}
