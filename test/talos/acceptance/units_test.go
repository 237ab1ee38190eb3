//go:build extended

package acceptance

import (
	"fmt"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/pkg/driver/modbus/modbustest"
)

const (
	// movableUnits can run on any Node. One more Unit needs the worker.
	movableUnits = 3

	setpoint  uint16 = 1450
	safeValue uint16 = 7
)

// unitManifest takes the name, the endpoint of the device, the selector of Nodes and the safe value.
const unitManifest = `apiVersion: physical.fieldplane.dev/v1alpha1
kind: IOModule
metadata: {name: %[1]s}
spec:
  protocol: modbus
  modbus: {endpoint: "%[2]s"}
  channels:
  - {name: speed, address: "holding:0", dataType: uint16, access: ReadWrite}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: Unit
metadata: {name: %[1]s}
spec:
  nodeSelector: {%[3]s}
---
apiVersion: physical.fieldplane.dev/v1alpha1
kind: ControlModule
metadata: {name: %[1]s}
spec:
  unitRef: {name: %[1]s}
  tags:
  - {name: speed, ioModuleRef: {name: %[1]s}, channel: speed, access: ReadWrite, safeValue: "%[4]d"}
`

// unit is a Unit with one output. Its device runs in the test, so it records each write whatever happens to the cluster.
type unit struct {
	name, endpoint string
	device         *modbustest.Unit
	// value is what the last command has set. writes is the number of writes until then.
	value  uint16
	writes int
}

func (s *site) startDevices(t *testing.T) {
	for i := range movableUnits + 1 {
		device := modbustest.New(net.JoinHostPort(s.local.String(), "0"))
		registers := device.Unit(1).SetHolding(0, safeValue)
		require.NoError(t, device.Start())
		t.Cleanup(func() { device.Close() })
		s.units = append(s.units, &unit{name: fmt.Sprint("line-", i+1), endpoint: device.Endpoint(), device: registers})
	}
}

func (s *site) startUnits(t *testing.T) {
	for _, u := range s.units[:movableUnits] {
		s.startUnit(t, u, "")
		s.running = append(s.running, u)
	}
}

func (s *site) startUnit(t *testing.T, u *unit, nodeSelector string) {
	t.Helper()
	s.writeFile(t, "unit.yaml", fmt.Appendf(nil, unitManifest, u.name, u.endpoint, nodeSelector, safeValue))
	s.retry(t, "kubectl apply -f unit.yaml")
	s.drive(t, u, "start")
}

// drive starts or restarts a Unit, and writes its setpoint.
func (s *site) drive(t *testing.T, u *unit, command string) {
	t.Helper()
	s.retry(t, "kubectl fieldplane "+command+" "+u.name)
	s.retry(t, fmt.Sprintf("kubectl fieldplane write %[1]s %[1]s/speed=%d --reason=acceptance", u.name, setpoint))
	u.expectValue(t, setpoint)
}

// hold must work at the first attempt.
func (s *site) hold(t *testing.T, u *unit) {
	t.Helper()
	s.run(t, "kubectl fieldplane hold "+u.name+" --reason=acceptance")
	u.expectValue(t, safeValue)
}

// expectValue checks the output after a command.
func (u *unit) expectValue(t *testing.T, value uint16) {
	t.Helper()
	u.value = value
	u.writes = len(u.device.Writes())
	require.Equal(t, value, u.device.Holding(0), "the output of %s", u.name)
}

// expectUnchanged checks that the output has had no other value since the last command.
func (u *unit) expectUnchanged(t *testing.T) {
	t.Helper()
	for _, write := range u.device.Writes()[u.writes:] {
		require.Equal(t, []uint16{u.value}, write.Values, "the output of %s at %s", u.name, write.At)
	}
}

// awaitUnit waits until a Unit has a state and a runtime, and returns it.
func (s *site) awaitUnit(t *testing.T, u *unit, state string) (reported object) {
	t.Helper()
	s.await(t, func() error {
		reported = object{}
		if err := s.get(t, &reported, "unit "+u.name); err != nil {
			return err
		}
		if reported.Status.State != state {
			return fmt.Errorf("%s is %s, not %s", u.name, reported.Status.State, state)
		}
		return reported.checkTrue("RuntimeReady", "EquipmentHealthy")
	})
	return reported
}

// expectUnitsUndisturbed checks that no Unit was held. Only a user restarts a held Unit.
func (s *site) expectUnitsUndisturbed(t *testing.T) {
	t.Helper()
	for _, u := range s.running {
		u.expectUnchanged(t)
		s.awaitUnit(t, u, "Running")
	}
}

// expectHoldWorks holds and restarts one Unit, if any runs.
func (s *site) expectHoldWorks(t *testing.T) {
	t.Helper()
	if len(s.running) > 0 {
		s.hold(t, s.running[0])
		s.drive(t, s.running[0], "restart")
	}
}
