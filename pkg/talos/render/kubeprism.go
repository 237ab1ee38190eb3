package render

import (
	"errors"
	"slices"
	"strconv"

	"github.com/siderolabs/talos/pkg/machinery/config"
)

// ReadyzRefused is the message for a machine that would be cut off.
const ReadyzRefused = "KubePrism's readiness check needs anonymous access to /readyz, which the API server refuses. " +
	"Allow it, or set readinessCheck: false in a KubePrismConfig for all machines, including workers"

// Readyz is a configuration's part in KubePrism's readiness check, which is an anonymous request for /readyz.
type Readyz struct {
	// Requests is true if the machine makes the check, and Refuses if its API server fails it.
	Requests, Refuses bool
}

// IsCutOff reports whether the machine's kubelet can reach none of the control planes, because all fail the check.
func (r Readyz) IsCutOff(controlPlanes ...Readyz) bool {
	accepts := func(controlPlane Readyz) bool { return !controlPlane.Refuses }
	return r.Requests && len(controlPlanes) > 0 && !slices.ContainsFunc(controlPlanes, accepts)
}

func readyzOf(c config.Config) Readyz {
	prism := c.K8sKubePrismConfig()
	return Readyz{
		Requests: prism != nil && prism.ReadinessCheckEnabled(),
		Refuses:  c.Machine().Type().IsControlPlane() && !hasAnonymousReadyz(c),
	}
}

// checkKubePrism refuses a control plane that fails its own readiness check.
func checkKubePrism(c config.Config) error {
	if own := readyzOf(c); own.IsCutOff(own) {
		return secretFreeError{errors.New(ReadyzRefused)}
	}
	return nil
}

// hasAnonymousReadyz reports whether the API server accepts a request for /readyz without credentials.
func hasAnonymousReadyz(c config.Config) bool {
	if server := c.K8sAPIServerConfig(); !server.UseAuthenticationConfig() {
		// With the main document, Talos turns the flag off unless a patch sets it.
		var enabled bool
		for _, value := range server.ExtraArgs()["anonymous-auth"] {
			enabled, _ = strconv.ParseBool(value)
		}
		return enabled
	}
	var anonymous document
	if authentication := c.K8sAuthenticationConfig(); authentication != nil {
		anonymous, _ = authentication.Configuration()["anonymous"].(document)
	}
	// Kubernetes allows anonymous requests by default.
	if anonymous == nil {
		return true
	}
	isReadyz := func(condition any) bool {
		fields, _ := condition.(document)
		return fields["path"] == "/readyz"
	}
	enabled, _ := anonymous["enabled"].(bool)
	conditions, _ := anonymous["conditions"].([]any)
	return enabled && (len(conditions) == 0 || slices.ContainsFunc(conditions, isReadyz))
}
