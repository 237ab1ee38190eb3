package driver

// Disconnecter is a Device that can leave its connection to another program, and keep what it has learned about the device.
type Disconnecter interface {
	// Disconnect closes the connection after the current request, also for the other devices that share it. The next call connects again.
	Disconnect()
}
