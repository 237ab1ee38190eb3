package devices

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

// check is a step of "device doctor". The steps follow a connection from the probe, which is the pod that watches the device, to the
// first value. Most results are not measured again: the reason in the IOModule's status shows which step has failed.
type check int

// The checks run in this order.
const (
	checkProbe check = iota
	checkAddress
	checkPort
	checkProtocol
	checkUnitIDOrCPU
	checkSecurity
	checkIdentity
	checkNamespaces
	checkState
	checkValue
	checkTiming
)

func (c check) String() string {
	return [...]string{
		"probe", "address", "port", "protocol", "unit id", "security", "identity", "namespaces", "state", "first value", "timing",
	}[c]
}

// nameFor returns the name of a check in the words of a module's protocol. Only one name differs: to select a device behind the port,
// Modbus uses a unit id, and the protocols of PLCs name a CPU.
func (c check) nameFor(module *v1alpha1.IOModule) string {
	if c == checkUnitIDOrCPU && !protocol.NetworkOf(&module.Spec).ScansUnitIDs {
		return "CPU"
	}
	return c.String()
}

// checkResult is the result of one check.
type checkResult struct {
	check  check
	result result
	// detail is what was found, or the cause of a failure.
	detail string
	// advice is what to do after a failure, or so that the check can be tried.
	advice string
}

type result string

const (
	resultOK       result = "ok"
	resultFailed   result = "FAILED"
	resultNotTried result = "not tried"
)

// diagnose returns the results of all checks that the IOModule's protocol has. The first failure is the cause; later checks are not
// tried.
//
// If the IOModule is not Online, the check to which its reason belongs fails, and the checks before it have passed. If it is Online, the
// values are checked too: channels has a sample of them, or readErr is the reason why they could not be read.
func diagnose(module *v1alpha1.IOModule, channels *v1alpha1.IOModuleChannels, readErr error) []checkResult {
	var results []checkResult
	earlierCheckFailed := false
	for _, c := range withConditionalChecks(checksOf(module), module) {
		if earlierCheckFailed {
			results = append(results, checkResult{check: c, result: resultNotTried})
			continue
		}
		r := c.evaluate(module, channels, readErr)
		// Fill in the placeholders of the advice, such as IOMODULE.
		r.advice = forModule(r.advice, module)
		results = append(results, r)
		earlierCheckFailed = r.result == resultFailed
	}
	return results
}

// evaluate returns the result of one check, given that no earlier check has failed.
//
// For an IOModule that is not Online, the reason in its status comes first. Otherwise the checks of identity, state and value have their
// own rules. Any other check fails if the reason belongs to it, and passes if not.
func (c check) evaluate(module *v1alpha1.IOModule, channels *v1alpha1.IOModuleChannels, readErr error) checkResult {
	status := &module.Status
	online := status.State == v1alpha1.ModuleOnline
	problem := problemOf(module)
	reasonFailsCheck := problem.failsCheck && c == problem.check
	switch {
	case reasonFailsCheck && !online:
		return problem.failure(c, cmp.Or(status.Message, "no message"))
	case c == checkIdentity: // It always fails, because it is added only if another device answers than the expected one.
		const advice = "Check that this is the right device. Then: kubectl fieldplane device accept IOMODULE"
		return checkResult{check: c, result: resultFailed, detail: describe(module, c), advice: advice}
	case c == checkState: // It always fails, because it is added only for a halted device.
		return problem.failure(c, status.Message)
	case c == checkValue && online:
		value := firstValue(module, channels, readErr)
		// Without a usable value, prefer the reason in the status, because it has specific advice.
		if value.result != resultOK && reasonFailsCheck {
			return problem.failure(c, status.Message)
		}
		return value
	case reasonFailsCheck:
		return problem.failure(c, status.Message)
	default:
		return checkResult{check: c, result: resultOK, detail: describe(module, c)}
	}
}

// statusProblem is the reason in the status of an IOModule, with the check to which it belongs. For example, the reason Refused belongs to
// the check of the port.
type statusProblem struct {
	reason string
	advice string
	check  check
	// failsCheck is true if the reason makes that check fail. It can be false only for an Online IOModule.
	failsCheck bool
}

// problemOf looks up the check and the advice for the reason in an IOModule's status.
func problemOf(module *v1alpha1.IOModule) statusProblem {
	online := module.Status.State == v1alpha1.ModuleOnline
	reason := cmp.Or(module.Status.Reason, string(driver.ReasonNotMeasured))
	remedy, known := remedyOf(reason)
	if !known && !online {
		// An unknown reason belongs to no check, so report it as a problem of the probe.
		remedy, _ = remedyOf(string(driver.ReasonProbeUnavailable))
	}
	remedy = remedy.adaptedTo(module)
	problem := statusProblem{reason: reason, advice: remedy.advice, check: remedy.check, failsCheck: true}
	if online {
		// The connection to an Online device works, even if the device refuses the probe's test read. So the reason can fail only the last
		// two checks, checkValue and checkTiming.
		problem.failsCheck = known && remedy.check >= checkValue
	}
	return problem
}

func (p statusProblem) failure(c check, message string) checkResult {
	return checkResult{check: c, result: resultFailed, detail: p.reason + ": " + message, advice: p.advice}
}

// checksOf returns the checks that exist for the IOModule's protocol.
func checksOf(module *v1alpha1.IOModule) []check {
	network := protocol.Of(&module.Spec).Network
	if network == nil {
		return []check{checkProbe, checkValue}
	}
	checks := []check{checkProbe, checkAddress, checkPort, checkProtocol}
	if network.DescribeSecurity != nil {
		checks = append(checks, checkSecurity)
	}
	if network.DescribeUnit != nil {
		checks = append(checks, checkUnitIDOrCPU)
	}
	if protocol.SettingsOf(&module.Spec).IdentityOnly {
		// Only the identity of this device is read, so it has no value to check.
		return append(checks, checkTiming)
	}
	return append(checks, checkValue, checkTiming)
}

// withConditionalChecks adds the checks that are shown only if the device is halted, or differs from the device that was first seen.
func withConditionalChecks(checks []check, module *v1alpha1.IOModule) []check {
	if module.DeviceReplaced() != nil && module.Status.Identity != nil {
		checks = append(checks, checkIdentity)
	}
	if meta.IsStatusConditionTrue(module.Status.Conditions, v1alpha1.ConditionNamespacesChanged) {
		checks = append(checks, checkNamespaces)
	}
	if halted(module) {
		checks = append(checks, checkState)
	}
	slices.Sort(checks)
	return checks
}

// halted reports whether a device responds, and reports a failure or a stopped program.
func halted(module *v1alpha1.IOModule) bool {
	status := &module.Status
	reason := driver.Reason(status.Reason)
	if status.State != v1alpha1.ModuleOnline {
		return false
	}
	if status.Health == v1alpha1.HealthFailure || reason == driver.ReasonProgramStopped {
		return true
	}
	// An OPC UA server has this reason in every state other than Running. Its health shows whether that state is a problem.
	return reason == driver.ReasonServerNotRunning && status.Health != v1alpha1.HealthNormal
}

// describe returns what a check has found.
func describe(module *v1alpha1.IOModule, c check) string {
	spec := &module.Spec
	status := &module.Status
	endpoint, _ := protocol.Connection(spec)
	host, port, _ := net.SplitHostPort(endpoint)
	switch c {
	case checkProbe:
		if status.ProbePodName != "" {
			return "pod " + status.ProbePodName + " checks the device"
		}
		return status.Message
	case checkAddress:
		return host
	case checkPort:
		return port
	case checkProtocol:
		if id := status.Identity; id != nil {
			return string(spec.Protocol) + ", " + strings.Join(strings.Fields(id.Vendor+" "+id.Product+" "+id.Revision), " ")
		}
		return string(spec.Protocol)
	case checkUnitIDOrCPU:
		if network := protocol.NetworkOf(spec); network != nil && network.DescribeUnit != nil {
			return network.DescribeUnit(spec)
		}
	case checkSecurity:
		if network := protocol.NetworkOf(spec); network != nil && network.DescribeSecurity != nil {
			detail := network.DescribeSecurity(spec)
			if status.Reason == string(driver.ReasonCertificateExpiring) {
				detail += "; " + status.Message
			}
			return detail
		}
	case checkIdentity:
		return fmt.Sprintf("%s responds instead of %s", plantconfig.DescribeIdentity(*status.Identity),
			plantconfig.IdentitiesOf(spec, status.Baseline))
	case checkNamespaces:
		return meta.FindStatusCondition(status.Conditions, v1alpha1.ConditionNamespacesChanged).Message
	case checkTiming:
		return fmt.Sprintf("a gap of less than %s holds no Unit", plantconfig.FaultTime(spec))
	}
	return ""
}

// firstValue returns the result of checkValue for an Online IOModule. The check passes if any of the channels has a usable value.
func firstValue(module *v1alpha1.IOModule, channels *v1alpha1.IOModuleChannels, readErr error) checkResult {
	outcome := checkResult{check: checkValue, result: resultFailed}
	switch {
	case apierrors.IsForbidden(readErr):
		outcome.result = resultNotTried
		outcome.advice = "To check values, you need the verb get on iomodules/channels. The ClusterRole fieldplane-view has it."
		return outcome
	case readErr != nil:
		outcome.detail = frontend.FirstLine(readErr)
		outcome.advice = "Run the command again. If it fails again: kubectl describe iomodule IOMODULE"
		return outcome
	case channels == nil || len(channels.Items) == 0:
		outcome.result = resultNotTried
		outcome.detail = "the device has no channels. Tags that have an address need none"
		return outcome
	}
	for _, channel := range channels.Items {
		if channel.Value != nil && channel.Quality != v1alpha1.QualityBad {
			outcome.result = resultOK
			value := terminal.ShortValue(channel.Value, channel.Text)
			outcome.detail = strings.TrimSpace(channel.Name + " = " + value + " " + channel.EngineeringUnit)
			return outcome
		}
	}
	wasRead := slices.IndexFunc(channels.Items, func(channel v1alpha1.ModuleChannel) bool { return !isWholeArray(channel) })
	if wasRead < 0 {
		outcome.result = resultNotTried
		outcome.detail = "the first channels are arrays, which have no single value"
		return outcome
	}
	first := channels.Items[wasRead]
	outcome.detail = fmt.Sprintf("no channel that was read has a usable value. %s: %s", first.Name, cmp.Or(first.Message, first.Status))
	outcome.advice = "Compare address and dataType with the data sheet: kubectl fieldplane device channels IOMODULE --values -o wide"
	if first.Status == driver.StatusBadNoCommunication.String() {
		outcome.advice = "The device responds to checks, but not to these reads. Set a longer spec.probe.timeout."
		if protocol.Of(&module.Spec).Registers != nil {
			outcome.advice += " Or try spec.modbus.requestDelay: 100ms"
		}
	}
	return outcome
}
