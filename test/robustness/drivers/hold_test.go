package drivers

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
)

// holdAll makes the calls of a hold, which must all succeed within limit.
func (s site) holdAll(client driver.Device, channels []driver.Channel, limit time.Duration) {
	s.Helper()
	const safeValue = int16(77)
	started := time.Now()
	_, err := client.Check(s.hold())
	require.NoError(s, err)
	for _, channel := range channels {
		time.Sleep(10 * time.Millisecond)
		require.NoError(s, client.Write(s.hold(), channel, safeValue))
	}
	samples, err := client.Read(s.hold(), channels)
	require.NoError(s, err)
	for _, sample := range samples {
		if sample.Value != safeValue {
			s.Errorf("have %+v, want the safe value", sample)
		}
	}
	if took := time.Since(started); took > limit {
		s.Errorf("the hold took %s, want at most %s", took, limit)
	}
}

// Req: S-14
func TestHoldHasItsOwnTimeout(t *testing.T) {
	for _, delay := range []time.Duration{60 * time.Millisecond, 120 * time.Millisecond, 280 * time.Millisecond} {
		overProtocols(t, delay.String(), func(s site) {
			plc, channels := s.start(3, false)
			plc.Delay(delay)
			client := s.open(withTimeout(plc.Spec(), 50*time.Millisecond))[0]
			if !s.viaProbe && delay < 200*time.Millisecond {
				s.keepChecking(s.Context(), client)
			}
			for round := range 6 {
				time.Sleep(time.Duration(round) * 4321 * time.Millisecond)
				s.holdAll(client, channels, 30*delay)
				if identity, err := client.Identify(s.hold()); err != nil || identity.Product == "" {
					s.Errorf("identity: %+v, %v", identity, err)
				}
			}
		})
	}
}

// Req: S-14
func TestWriteWorksAfterUnansweredOne(t *testing.T) {
	for _, quirk := range []devices.WriteQuirk{devices.IgnoreWrites, devices.ShortReply} {
		overProtocols(t, quirk.String(), func(s site) {
			plc, channels := s.start(3, false)
			plc.OnWrite(0, quirk)
			client := s.open(plc.Spec())[0]
			for failures := 1; failures < 4; failures++ {
				for range failures {
					if err := client.Write(s.hold(), channels[0], int16(1)); !driver.MaybeDone(err) {
						s.Errorf("have %v, want an uncertain write", err)
					}
				}
				require.NoError(s, client.Write(s.hold(), channels[1], int16(1)))
				s.holdAll(client, channels[1:], time.Second)
			}
		})
	}
}

// Req: S-14
func TestHoldInterruptsNeighbourOnSameDevice(t *testing.T) {
	overProtocols(t, "ignored write", func(s site) {
		plc, channels := s.start(3, true)
		plc.OnWrite(0, devices.IgnoreWrites)
		clients := s.open(withTimeout(plc.Spec(), 30*time.Second), plc.Spec())
		result := make(chan error, 1)
		go func() { result <- clients[0].Write(s.Context(), channels[0], int16(1)) }()
		time.Sleep(time.Millisecond)
		s.holdAll(clients[1], channels[1:], 2500*time.Millisecond)
		if err := <-result; !driver.MaybeDone(err) {
			s.Errorf("have %v, want an uncertain write", err)
		}
	})
}

// gateway returns a living unit with its outputs, and four absent units with a timeout.
func (s site) gateway(framing v1alpha1.ModbusFraming, timeout time.Duration) (driver.Device, []driver.Channel, []driver.Device) {
	gateway, _, channels := s.startGateway(framing, 0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11)
	var specs []v1alpha1.IOModuleSpec
	for unit := range int32(5) {
		connection := &v1alpha1.ModbusConnection{Endpoint: gateway.Endpoint(), UnitID: new(unit + 1), Framing: framing}
		specs = append(specs, withTimeout(v1alpha1.IOModuleSpec{Protocol: v1alpha1.ProtocolModbus, Modbus: connection}, timeout))
	}
	specs[0].Probe = nil
	clients := s.open(specs...)
	return clients[0], channels, clients[1:]
}

// Req: S-14
func TestAbsentUnitsDelayHoldOnlyOnce(t *testing.T) {
	for _, framing := range []v1alpha1.ModbusFraming{v1alpha1.ModbusFramingTCP, v1alpha1.ModbusFramingRTU} {
		for _, timeout := range []time.Duration{time.Second, 30 * time.Second} {
			for _, held := range []bool{false, true} {
				overPaths(t, fmt.Sprint(framing, "/", timeout, "/held=", held), func(s site) {
					living, channels, absent := s.gateway(framing, timeout)
					ctx := s.Context()
					if held {
						s.holdAll(living, channels, holdTime)
						ctx = driver.With(ctx, driver.Options{Hold: true})
					}
					for _, client := range absent {
						s.keepChecking(ctx, client)
					}
					for round := range 6 {
						time.Sleep(time.Duration(round+1) * 1234 * time.Millisecond)
						s.holdAll(living, channels, 2600*time.Millisecond)
					}
				})
			}
		}
	}
}

// Req: S-14
func TestHoldsOfAbsentUnitsLeaveTimeForReads(t *testing.T) {
	for pause := time.Second; pause <= 2*time.Second; pause += 100 * time.Millisecond {
		overPaths(t, pause.String(), func(s site) {
			living, channels, absent := s.gateway(v1alpha1.ModbusFramingTCP, time.Second)
			s.holdAll(living, channels, holdTime)
			for _, client := range absent {
				s.keepChecking(driver.With(s.Context(), driver.Options{Hold: true}), client)
			}
			for range 20 {
				time.Sleep(pause)
				_, err := living.Read(s.within(callTime), channels)
				require.NoError(s, err)
			}
		})
	}
}
