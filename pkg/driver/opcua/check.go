package opcua

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/gopcua/opcua/ua"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// expiringWithin is how long before its end a certificate is reported as expiring.
const expiringWithin = 30 * 24 * time.Hour

// Check implements driver.Device. It reads the server's state, and the mode of a Siemens CPU.
func (d *device) Check(ctx context.Context) (driver.CheckResult, error) {
	var response driver.CheckResult
	err := d.connection.do(ctx, d.timeout, repeatable, func(ctx context.Context, s *session) error {
		samples, err := s.readState(ctx, d.timeout)
		if err != nil {
			return err
		}
		// Record the session's namespaces, so that Namespaces reports them even if no tag is read.
		d.bindNewNamespaces(s)
		serverState := samples[0]
		cpuMode := samples[1:] // empty unless the server is a Siemens CPU
		response, err = d.evaluateServer(s, serverState)
		response = withMode(response, cpuMode)
		// Add the faults that earlier reads have revealed: the server refreshes only subscribed values, or its subscription misses changes.
		evidence := d.connection.monitor.currentEvidence()
		response.NeedsSubscription = evidence.needsSubscription()
		if evidence.missed != "" && !d.polls {
			found := evidence.missedChange()
			response.SubscriptionProblem = found.Evidence + ". " + found.Remedy
		}
		return err
	})
	// A refusal is no failed check, because it proves that the server is alive.
	if failure, ok := errors.AsType[*driver.Error](err); ok && failure.Responded {
		return driver.CheckResult{
			Reason:  failure.Reason,
			Message: fmt.Sprintf("the server responds, but refuses to report its state: %v", failure.Err),
			Health:  driver.HealthNormal,
		}, nil
	}
	if err != nil {
		return driver.CheckResult{}, err
	}
	return response, nil
}

// evaluateServer reports the first problem that it finds, in this order: the server's state, a certificate that expires soon, and an
// advertised address that differs from the configured one.
func (d *device) evaluateServer(s *session, state sample) (driver.CheckResult, error) {
	response := driver.CheckResult{Health: driver.HealthNormal}
	// Some servers report the state with another integer type.
	value, _ := valueOf(state.variant, driver.Int32)
	n, ok := value.(int32)
	inRange := n >= 0 && int(n) < len(states)
	switch {
	case state.bad():
		response.Reason = meaningOf(state.status).reason
		response.Message = "the server responds, but refuses to report its state: " + statusText(state.status)
		return response, nil
	case !ok || !inRange:
		return response, s.malformed("unknown server state")
	case states[n].fault:
		return response, &driver.Error{Reason: driver.ReasonServerNotRunning, Err: fmt.Errorf("the server's state is %s", states[n].name)}
	}
	response.Readiness = states[n].readiness
	if ua.ServerState(n) != ua.ServerStateRunning {
		response.Reason = driver.ReasonServerNotRunning
		response.Message = "the server's state is " + states[n].name
		response.Health = states[n].health
		return response, nil
	}
	if warning := expiryWarning(s.security); warning != "" {
		response.Reason = driver.ReasonCertificateExpiring
		response.Health = driver.HealthMaintenanceRequired
		response.Message = warning
		return response, nil
	}
	if s.offer != nil {
		response.Message = advertisedElsewhere(s.offer.EndpointURL, d.connection.opener.hostPort)
	}
	return response, nil
}

// expiryWarning returns a message if the server's certificate or our own expires soon, and "" otherwise.
func expiryWarning(s security) string {
	remote := s.remote
	knowsExpiry := remote != nil && !remote.NotAfter.IsZero()
	if knowsExpiry && time.Until(remote.NotAfter) < expiringWithin {
		return "the server's certificate expires on " + remote.NotAfter.UTC().Format(time.DateOnly)
	}
	if local := s.local; local != nil && time.Until(local.certificate.NotAfter) < expiringWithin {
		return "our client certificate expires on " + local.certificate.NotAfter.UTC().Format(time.DateOnly)
	}
	return ""
}

// advertisedElsewhere returns a message if a server advertises another address than the configured one, and "" otherwise. This driver
// always dials the configured address, but clients that follow the advertised address may fail.
func advertisedElsewhere(advertised, hostPort string) string {
	other, err := ParseEndpoint(advertised)
	if err != nil || strings.EqualFold(other, hostPort) {
		return ""
	}
	return fmt.Sprintf("the server advertises the address %s, but its endpoint is %s", clip(other, maxHost), hostPort)
}

// maxHost is the maximum length of a host name in a message. DNS allows 253 characters.
const maxHost = 253
