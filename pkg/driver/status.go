package driver

// statuses maps errors from a device to the quality of the channel. All others are a device failure. Errors of the link are not in this
// map.
var statuses = map[Reason]StatusCode{
	// The user may not read the channel.
	ReasonAccessDenied: StatusBadConfigurationError,
	// For example Modbus exception 4.
	ReasonDeviceFailure: StatusBadDeviceFailure,
	// For example Modbus exception 6, even after a retry. The last value is the best one available.
	ReasonDeviceBusy: StatusUncertainLastUsableValue,
}

// StatusOf returns the quality for an error, or Good without one. Status codes from the device itself take priority.
func StatusOf(err *Error) StatusCode {
	switch {
	case err == nil:
		return StatusGood
	case err.Reason == ReasonConfigurationError, err.Reason == ReasonNotSupported, err.Reason == ReasonElementsListed:
		// Modbus exceptions 1 to 3, or a tag that does not exist or has another type. The user must correct the configuration, not the
		// link.
		return StatusBadConfigurationError
	case !err.Responded:
		return StatusBadNoCommunication
	}
	if status, ok := statuses[err.Reason]; ok {
		return status
	}
	return StatusBadDeviceFailure
}
