package render

import (
	"errors"
	"slices"
	"strconv"

	"github.com/siderolabs/talos/pkg/machinery/config"
)

// checkKubePrism refuses a control plane that would never pass KubePrism's readiness check. No kubelet would reach the API server then.
func checkKubePrism(c config.Config) error {
	prism := c.K8sKubePrismConfig()
	if !c.Machine().Type().IsControlPlane() || prism == nil || !prism.ReadinessCheckEnabled() || hasAnonymousReadyz(c) {
		return nil
	}
	return secretFreeError{errors.New("KubePrism's readiness check needs anonymous access to /readyz, which the API server refuses. " +
		"Allow it, or set readinessCheck: false in a KubePrismConfig for all machines, including workers")}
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
