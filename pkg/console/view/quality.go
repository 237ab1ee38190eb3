package view

import (
	"slices"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/explain"
	"github.com/fieldplane/fieldplane/pkg/driver"
)

// LostDevice is a device with a problem that affects all its tags. The page shows it once.
type LostDevice struct {
	Name    string `json:"name"`
	Problem string `json:"problem"`
	Message string `json:"message,omitempty"`
	Tags    int    `json:"tags"`
}

// lostDevicesOf groups the values that are marked as Lost by their device. Lost means that the problem affects the whole device.
func lostDevicesOf(values []TagValue) (lost []LostDevice) {
	for _, v := range values {
		if !v.Lost {
			continue
		}
		if i := slices.IndexFunc(lost, func(device LostDevice) bool { return device.Name == v.device }); i >= 0 {
			lost[i].Tags++
		} else {
			lost = append(lost, LostDevice{Name: v.device, Problem: v.Problem, Message: v.Message, Tags: 1})
		}
	}
	return lost
}

// explainHalt handles an Uncertain value from a halted device, such as a PLC that responds but has stopped its program. It marks the value
// as Lost, so that the page reports the problem once for the device, and not for each tag. module may be nil.
func (v *TagValue) explainHalt(module *physical.IOModule) {
	online := module != nil && module.Status.State == physical.ModuleOnline
	if !online || v.Quality != string(physical.QualityUncertain) {
		return
	}
	haltReasons := []driver.Reason{driver.ReasonProgramStopped, driver.ReasonServerNotRunning, driver.ReasonDeviceFailure}
	// Also check the health, because a device that reports only a minor fault still runs its program.
	severe := module.Status.Health == physical.HealthFailure || module.Status.Health == physical.HealthFunctionCheck
	if severe && slices.Contains(haltReasons, driver.Reason(module.Status.Reason)) {
		v.Problem = "The device is halted, and may not update its values."
		v.Message = module.Status.Message
		v.Outside = "" // Show no exceeded limit for a value that may be frozen.
		v.Lost = true
	}
}

// qualityProblem returns a short sentence about a value that is not Good. It uses the most specific information that it can explain: the
// reason for the device's problem, then the OPC UA status of the value, then its quality.
func qualityProblem(quality physical.TagQuality, status, reason string) string {
	if what := explain.Reason(reason).What; what != "" {
		return "The device " + what + "."
	}
	switch status {
	case driver.StatusBadNoCommunication.String():
		return "The device sends no current value."
	case driver.StatusBadWaitingForInitialData.String():
		return "The value is not read yet."
	case driver.StatusBadNotReadable.String():
		return "The value cannot be read."
	case driver.StatusUncertainLastUsableValue.String():
		return "The value is stale."
	case driver.StatusBadConfigurationError.String():
		return "The device refuses the address, or a setting is wrong."
	case driver.StatusBadDeviceFailure.String():
		return "The device reports a failure."
	case driver.StatusBadSensorFailure.String():
		return "Failed or out of range."
	case driver.StatusBadNoData.String():
		return "The device has no value."
	}
	if quality == physical.QualityUncertain {
		return "The device reports an uncertain value."
	}
	return "The device has no usable value."
}

// ExplainChannels sets Problem to a sentence for the page, if the device refuses a channel or its value is not Good.
func ExplainChannels(channels []physical.ModuleChannel) {
	const noDeviceReason = "" // These problems concern single channels.
	for i := range channels {
		channel := &channels[i]
		switch {
		case channel.Problem == string(driver.ReasonElementsListed):
			// This is no fault. The row shows why the array gets no tags.
			channel.Problem = ""
		case channel.Problem != "":
			// So far, Problem has the reason code of the refusal. Find the status that a value gets if a device responds with this reason.
			status := driver.StatusOf(&driver.Error{Reason: driver.Reason(channel.Problem), Responded: true})
			channel.Problem = qualityProblem(physical.QualityBad, status.String(), noDeviceReason)
		case channel.Quality != "" && channel.Quality != physical.QualityGood:
			channel.Problem = qualityProblem(channel.Quality, channel.Status, noDeviceReason)
		}
	}
}
