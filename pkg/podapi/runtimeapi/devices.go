package runtimeapi

// ModuleConnection is the connection of the runtime to a device.
type ModuleConnection struct {
	Name string `json:"name"`
	UID  string `json:"uid"`
	// Generation is that of the IOModule in the runtime's config.
	Generation int64 `json:"generation,omitempty"`
	// MonitorOnly is true if the Unit does not require the device.
	MonitorOnly bool `json:"monitorOnly,omitempty"`
	// Known is true once enough exchanges have shown whether the device is Connected.
	Known     bool `json:"known"`
	Connected bool `json:"connected"`
	// Responds is true if the last exchange succeeded. A lost device is Connected again after some seconds without a failure.
	Responds bool   `json:"responds,omitempty"`
	Reason   string `json:"reason,omitempty"`
	Message  string `json:"message,omitempty"`
	// Via is "probe" if the runtime uses the device through its probe, because the device accepts fewer connections than it has clients.
	// Otherwise it is empty.
	Via string `json:"via,omitempty"`
	// Problem is why the Unit must not rely on the device although it may respond, or empty. ProblemMessage has the details.
	Problem        DeviceProblem `json:"problem,omitempty"`
	ProblemMessage string        `json:"problemMessage,omitempty"`
	// UnreadableTags names the tags whose reads keep failing, such as "tank/level and 2 more".
	UnreadableTags string `json:"unreadableTags,omitempty"`
	// OldTags names the tags whose values are too old to be Good, because the line is too slow for their period.
	OldTags string `json:"oldTags,omitempty"`
	// SubscriptionProblem is that of driver.CheckResult.
	SubscriptionProblem string `json:"subscriptionProblem,omitempty"`
}

// DeviceProblem is why a Unit must not start with a device.
type DeviceProblem string

const (
	// DeviceWithoutValues means that the last read of each tag failed.
	DeviceWithoutValues DeviceProblem = "NoValues"
	// DeviceUnreadable means that all reads have failed for the fault time of the IOModule.
	DeviceUnreadable DeviceProblem = "Unreadable"
	// DeviceReplaced means that the device reports an identity that its IOModule does not allow.
	DeviceReplaced DeviceProblem = "Replaced"
	// DeviceHalted means that the device reports a failure or a stopped program, or that its heartbeat value no longer changes. The
	// problem ends 5 s after its cause.
	DeviceHalted DeviceProblem = "Halted"
	// DeviceUnproven means that the runtime has not yet seen the heartbeat of the device change.
	DeviceUnproven DeviceProblem = "Unproven"
)

// Holds reports whether the problem holds a running Unit. An unknown problem does.
func (p DeviceProblem) Holds() bool {
	onlyBlocksStart := p == DeviceWithoutValues || p == DeviceUnproven
	return p != "" && !onlyBlocksStart
}
