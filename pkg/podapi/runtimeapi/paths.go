// Package runtimeapi has the types of the API of a Unit's runtime: JSON over HTTP/1.1 with mutual TLS 1.3, like the API of a probe (package
// pkg/podapi/probeapi).
package runtimeapi

// Port is the port of the API in a runtime's pod.
const Port = 9443

const (
	// UnitPath returns a ReportedState. With ?watch=true it returns a stream of them, one JSON document per line: the first at once, then
	// one after every change and every wire.Heartbeat. The controllers PUT a DesiredState and get a ReportedState.
	UnitPath = "/v1/unit"
	// AlarmsPath returns an AlarmList. The controllers PUT StoredAlarms.
	// Alarms have their own requests, so that a flood delays no hold.
	AlarmsPath = "/v1/alarms"
	// TagsPath returns a TagList; a TagQuery selects tags and adds trends.
	// The controllers PUT a WriteRequest and get a WriteResponse.
	TagsPath = "/v1/tags"
	// TagWatchPath accepts a POST of a TagSelection, and returns a stream of TagEvents.
	TagWatchPath = "/v1/tags/watch"
)
