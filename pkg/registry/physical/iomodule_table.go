package physical

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"k8s.io/utils/clock"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
)

type ioModuleTable = object.Table[*physical.IOModule]

// newIOModuleTable defines the columns of kubectl get iomodules.
func newIOModuleTable(clock clock.PassiveClock) ioModuleTable {
	table := ioModuleTable{Clock: clock}
	table.Columns = []object.Column[*physical.IOModule]{
		{Name: "Protocol", Description: "Protocol of the device.", Cell: func(m *physical.IOModule) any { return string(m.Spec.Protocol) }},
		{Name: "Endpoint", Description: "Address of the device.", Cell: func(m *physical.IOModule) any { return endpointCell(m) }},
		{
			Name:        "State",
			Description: "Online, Fault, Offline or Unknown.",
			Cell:        func(m *physical.IOModule) any { return string(m.Status.State) },
		},
		{
			Name:        "Reason",
			Description: "Reason for the state.",
			Cell:        func(m *physical.IOModule) any { return deviceReason(m, clock.Now()) },
		},
		{
			Name:        "Since",
			Description: "Time since the last state change.",
			Cell:        func(m *physical.IOModule) any { return table.SinceIfSet(m.Status.LastTransitionTime) },
		},
		{
			Name:        "Controller",
			Description: "Controller that the IOModule belongs to.",
			Wide:        true,
			Cell:        func(m *physical.IOModule) any { return plantconfig.ControllerOf(m) },
		},
		{
			Name:        "Health",
			Description: "NAMUR NE 107 status signal.",
			Wide:        true,
			Cell:        func(m *physical.IOModule) any { return string(m.Status.Health) },
		},
		{Name: "Channels", Description: "Number of channels.", Wide: true, Cell: func(m *physical.IOModule) any { return channelsCell(m) }},
		{
			Name:        "Fault time",
			Description: "How long the device may be unreachable before it is considered failed.",
			Wide:        true,
			Cell:        func(m *physical.IOModule) any { return faultTimeCell(m) },
		},
		{
			Name:        "Probe",
			Description: "Pod that monitors the device.",
			Wide:        true,
			Cell:        func(m *physical.IOModule) any { return m.Status.ProbePodName },
		},
		{
			Name:        "Message",
			Description: "Explanation of the state.",
			Wide:        true,
			Cell:        func(m *physical.IOModule) any { return deviceMessage(m, clock.Now()) },
		},
	}
	return table
}

func endpointCell(m *physical.IOModule) string {
	return protocol.SettingsOf(&m.Spec).Endpoint
}

// deviceReason begins with OutOfService if the device is out of service, because its state then needs no attention.
func deviceReason(m *physical.IOModule, now time.Time) string {
	switch {
	case m.OutOfServiceAt(now) != nil:
		return strings.TrimSuffix(string(physical.OverrideOutOfService)+", "+m.Status.Reason, ", ")
	case m.DeviceReplaced() != nil:
		return physical.ConditionDeviceReplaced
	}
	return m.Status.Reason
}

func deviceMessage(m *physical.IOModule, now time.Time) string {
	var first string
	if out := m.OutOfServiceAt(now); out != nil {
		first = fmt.Sprintf("out of service until %s by %s: %s; ", out.Until.UTC().Format(time.RFC3339), out.Actor, out.Reason)
	} else if condition := m.DeviceReplaced(); condition != nil {
		first = condition.Message + "; "
	}
	return strings.TrimSuffix(first+m.Status.Message, "; ")
}

func channelsCell(m *physical.IOModule) string {
	if m.Status.ChannelCount == nil {
		return ""
	}
	return strconv.Itoa(int(*m.Status.ChannelCount))
}

func faultTimeCell(m *physical.IOModule) string {
	if m.Spec.FaultTime == nil {
		return ""
	}
	return m.Spec.FaultTime.Duration.String()
}
