package podspec

import (
	"net"
	"strconv"

	corev1 "k8s.io/api/core/v1"
)

// ProbeAddress returns the host:port of a probe's API, or "" if the pod is no running probe. The pod may be nil.
func ProbeAddress(pod *corev1.Pod) string {
	if pod == nil || !IsProbe(pod) {
		return ""
	}
	if pod.Status.Phase != corev1.PodRunning || pod.Status.PodIP == "" {
		return ""
	}
	return net.JoinHostPort(pod.Status.PodIP, strconv.Itoa(APIPort))
}
