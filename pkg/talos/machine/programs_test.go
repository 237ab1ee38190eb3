package machine

import (
	"testing"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/stretchr/testify/assert"
)

// Req: L-11
func TestFailedServiceHasExitCodeAndLastLogLine(t *testing.T) {
	const crash = `Error running Containerd(etcd), going to restart forever: task "etcd" failed: exit code 2`
	for title, c := range map[string]struct {
		state   string
		healthy bool
		events  []string
		cause   string
	}{
		"a crash":           {"Waiting", false, []string{crash + ` (last log "one\n  no \"x\"\n")`}, `exit code 2, last log: no "x"`},
		"no log":            {"Waiting", false, []string{crash}, "exit code 2"},
		"the next start":    {"Running", false, []string{crash, "Started task etcd"}, "exit code 2"},
		"healthy again":     {"Running", true, []string{crash, "Started task etcd"}, ""},
		"it cannot start":   {"Failed", false, []string{"Failed to run pre stage"}, "Failed to run pre stage"},
		"it waits for time": {"Waiting", false, []string{"Waiting for time sync"}, ""},
	} {
		service := &machineapi.ServiceInfo{
			State: c.state, Health: &machineapi.ServiceHealth{Healthy: c.healthy}, Events: &machineapi.ServiceEvents{},
		}
		for _, event := range c.events {
			service.Events.Events = append(service.Events.Events, &machineapi.ServiceEvent{Msg: event})
		}
		assert.Equal(t, c.cause, causeOfService(service), title)
	}
}

// Req: L-11, T-15
func TestLogGivesOnlyTheNameOfAFlag(t *testing.T) {
	for log, flag := range map[string]string{
		"flag provided but not defined: -election-timout\nUsage:\n  etcd [flags]\n": "--election-timout",
		"2026-03-01T12:00:00Z stderr F Error: unknown flag: --audit-log-maxag\n":    "--audit-log-maxag",
		`Error: invalid argument "hunter2" for "--oidc-client-id" flag`:             "",
		"Error: unknown flag: --password hunter2\n":                                 "",
	} {
		assert.Equal(t, flag, unknownFlagIn(log), log)
	}
}
