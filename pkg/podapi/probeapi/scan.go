package probeapi

import "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"

// ScanPath returns a Scan. Only the pod of a DeviceScan serves it.
const ScanPath = "/v1/scan"

// MaxFound is the maximum number of devices in a Scan.
const MaxFound = 1024

// ScanConfig is the config file of a scan. An io-probe that does not know a field refuses the file and connects to no device.
type ScanConfig struct {
	v1alpha1.DeviceScanSpec `json:",inline"`
	// InUse are the endpoints (host:port) that the scan does not connect to, because IOModules use them.
	InUse []string `json:"inUse,omitempty"`
}

// Scan is the progress of a scan.
type Scan struct {
	// Tried is the number of addresses that were tried, without those whose endpoints are all in use. Done is true after the last one.
	Tried int32 `json:"tried"`
	Done  bool  `json:"done,omitempty"`
	// Message explains why the scan takes long, or is empty.
	Message string `json:"message,omitempty"`
	// Devices are those that responded, in the order of the addresses. Profile and IOModule are empty.
	Devices []v1alpha1.FoundDevice `json:"devices,omitempty"`
}
