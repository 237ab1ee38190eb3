package kubernetesupgrade_test

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/rest"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/machine/machinetest"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

const (
	proxyPath   = "/apis/apps/v1/namespaces/kube-system/daemonsets/kube-proxy"
	accountPath = "/api/v1/namespaces/kube-system/serviceaccounts/kube-proxy"
	// kubeletDelay is the time for which a Node stays ready with its previous kubelet. proxyDelay is the time of kube-proxy's rollout.
	kubeletDelay = 20 * time.Second
	proxyDelay   = 40 * time.Second
)

// kubernetesAPI is the API of the managed cluster. It needs no sockets, so it works in virtual time.
type kubernetesAPI struct {
	mu sync.Mutex
	// kubelets are by the name of their machine, objects by their path.
	kubelets map[string]*kubelet
	objects  map[string]*unstructured.Unstructured
	// applied has the paths of the objects that were really applied, and proxyAppliedAt the time at which kube-proxy last changed.
	applied        []string
	proxyAppliedAt time.Time
	faults         apiFaults
}

type apiFaults struct {
	down, proxyCrashes, proxyInitCrashes, proxyHangs, refusesProxy bool
}

type kubelet struct {
	node *machinetest.Node
	// reported is the version in the Node. next has replaced it at changedAt.
	reported, next string
	changedAt      time.Time
}

func (k *kubelet) version() string {
	if running := render.ImageVersion(k.node.KubeletImage()); running != "" && running != k.next {
		k.next = running
		k.changedAt = time.Now()
	}
	if time.Since(k.changedAt) >= kubeletDelay {
		k.reported, _, _ = strings.Cut(k.next, "-")
	}
	return k.reported
}

func (a *kubernetesAPI) locked(action func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	action()
}

func (a *kubernetesAPI) fail(faults apiFaults) { a.locked(func() { a.faults = faults }) }

func (a *kubernetesAPI) dial(
	context.Context, *v1alpha1.TalosCluster, []*v1alpha1.TalosMachine, *secrets.Bundle, time.Time,
) (*rest.Config, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.faults.down {
		return nil, errors.New("the Kubernetes API does not respond")
	}
	return &rest.Config{Host: "https://192.0.2.100:6443", Transport: a, QPS: -1}, nil
}

func (a *kubernetesAPI) RoundTrip(request *http.Request) (*http.Response, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	code, body := a.serve(request)
	response := httptest.NewRecorder()
	response.Header().Set("Content-Type", "application/json")
	response.WriteHeader(code)
	err := json.NewEncoder(response).Encode(body)
	return response.Result(), err
}

func typeMeta(kind string) metav1.TypeMeta { return metav1.TypeMeta{APIVersion: "v1", Kind: kind} }

func refusal(code int32, reason metav1.StatusReason) (int, any) {
	return int(code), metav1.Status{
		TypeMeta: typeMeta("Status"), Status: metav1.StatusFailure, Code: code, Reason: reason, Message: "s3cr3t",
	}
}

func (a *kubernetesAPI) serve(request *http.Request) (int, any) {
	resources := func(name, kind string) (int, any) {
		return http.StatusOK, metav1.APIResourceList{TypeMeta: typeMeta("APIResourceList"), APIResources: []metav1.APIResource{
			{Name: name + "/status", Kind: kind, Namespaced: true}, {Name: name, Kind: kind, Namespaced: true},
		}}
	}
	switch path := request.URL.Path; {
	case path == "/api/v1":
		return resources("serviceaccounts", "ServiceAccount")
	case path == "/apis/apps/v1":
		return resources("daemonsets", "DaemonSet")
	case path == "/api/v1/nodes":
		return http.StatusOK, a.nodes()
	case path == "/api/v1/namespaces/kube-system/pods" && request.URL.Query().Get("labelSelector") == "k8s-app=kube-proxy":
		return http.StatusOK, a.pods()
	case path == "/api/v1/namespaces/kube-system/pods":
		return http.StatusOK, a.mirrorPods()
	case request.Method == http.MethodPatch:
		return a.apply(request)
	case a.objects[path] != nil:
		return http.StatusOK, a.objects[path]
	}
	return refusal(http.StatusNotFound, metav1.StatusReasonNotFound)
}

var staticPods = []string{"kube-apiserver", "kube-controller-manager", "kube-scheduler"}

func (a *kubernetesAPI) mirrorPods() corev1.PodList {
	list := corev1.PodList{TypeMeta: typeMeta("PodList")}
	for name := range a.kubelets {
		for _, program := range staticPods {
			list.Items = append(list.Items, corev1.Pod{
				ObjectMeta: metav1.ObjectMeta{Name: program + "-node-" + name},
				Status:     corev1.PodStatus{Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}},
			})
		}
	}
	return list
}

func (a *kubernetesAPI) nodes() corev1.NodeList {
	list := corev1.NodeList{TypeMeta: typeMeta("NodeList")}
	for name, kubelet := range a.kubelets {
		list.Items = append(list.Items, corev1.Node{
			ObjectMeta: metav1.ObjectMeta{Name: "node-" + name},
			Status: corev1.NodeStatus{
				NodeInfo:   corev1.NodeSystemInfo{SystemUUID: name, KubeletVersion: kubelet.version()},
				Conditions: []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}},
			},
		})
	}
	return list
}

func (a *kubernetesAPI) pods() corev1.PodList {
	containers := func(crashes bool) []corev1.ContainerStatus {
		var container corev1.ContainerStatus
		if crashes {
			container.State.Waiting = &corev1.ContainerStateWaiting{Reason: "CrashLoopBackOff"}
		}
		return []corev1.ContainerStatus{container}
	}
	return corev1.PodList{TypeMeta: typeMeta("PodList"), Items: []corev1.Pod{{
		ObjectMeta: metav1.ObjectMeta{Name: "kube-proxy-x"},
		Status: corev1.PodStatus{
			InitContainerStatuses: containers(a.faults.proxyInitCrashes), ContainerStatuses: containers(a.faults.proxyCrashes),
		},
	}}}
}

func (a *kubernetesAPI) apply(request *http.Request) (int, any) {
	path := request.URL.Path
	query := request.URL.Query()
	object := &unstructured.Unstructured{}
	switch err := json.NewDecoder(request.Body).Decode(object); {
	case err != nil || query.Get("fieldManager") != "talos" || query.Get("force") != "true":
		return refusal(http.StatusBadRequest, metav1.StatusReasonBadRequest)
	case path == proxyPath && a.faults.refusesProxy:
		return refusal(http.StatusUnprocessableEntity, metav1.StatusReasonInvalid)
	case query.Has("dryRun"):
		return http.StatusOK, object
	}
	if path == proxyPath {
		if imageIn(object) != imageIn(a.objects[path]) {
			a.proxyAppliedAt = time.Now()
		}
		updated := int64(len(a.kubelets))
		if time.Since(a.proxyAppliedAt) < proxyDelay || a.faults.proxyHangs {
			updated = 1
		}
		all := int64(len(a.kubelets))
		object.Object["status"] = map[string]any{"desiredNumberScheduled": all, "numberAvailable": all, "updatedNumberScheduled": updated}
	}
	a.objects[path] = object
	a.applied = append(a.applied, path)
	return http.StatusOK, object
}

func imageIn(daemonSet *unstructured.Unstructured) string {
	containers, _, _ := unstructured.NestedSlice(daemonSet.Object, "spec", "template", "spec", "containers")
	return containers[0].(map[string]any)["image"].(string)
}

func (a *kubernetesAPI) proxyVersion() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return render.ImageVersion(imageIn(a.objects[proxyPath]))
}
