package protocol

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus"
	"github.com/fieldplane/fieldplane/pkg/driver/modbus/address"
	"github.com/fieldplane/fieldplane/pkg/util/ranges"
	"github.com/fieldplane/fieldplane/pkg/util/wakeup"
)

// MaxSunSpecModels is the number of SunSpec models that a scan lists for a device at most.
const MaxSunSpecModels = 64

const (
	// gatewayWait is how long a gateway may wait for a missing unit.
	gatewayWait = 5 * time.Second
	// warmUpDelay is how long a device may ignore requests after a connect.
	warmUpDelay = 3 * time.Second
	// quickResponse is the maximum time for a response if nothing else is on the line.
	quickResponse = scanTimeout / 4
)

// unitSearch looks for the Modbus units (devices with a unit ID) at one host and port.
//
// It begins with the short scanTimeout, because most units respond quickly. But a gateway handles one request at a time. If it still waits
// for the missing unit 2 when the search asks unit 3, then unit 3 seems to be missing too. So after an unresponsive unit, the search asks a
// known unit: one that has responded before, and so responds again as soon as the gateway is free.
//
//	the known unit responds quickly  the unresponsive unit is missing: continue with scanTimeout
//	it responds late or not at all   ask the unresponsive unit again, and continue with the longer gatewayWait
//	no unit is known yet             the same, after a pause in which the device can warm up
type unitSearch struct {
	client   *modbus.Driver
	endpoint string
	// connected is true after the first connection.
	connected atomic.Bool
	// reportSlow is called if missing units take long.
	reportSlow func()

	// unitTimeout is how long a unit may take to respond: scanTimeout or gatewayWait.
	unitTimeout time.Duration
	// connectDelay is the wait after each further connect.
	connectDelay time.Duration
	// current is the unit that was asked last, or nil. It stays open until the next unit is opened, because the driver would otherwise
	// close their shared connection.
	current driver.Device
	// known is a unit that has responded, or nil.
	known driver.Device
}

func scanModbus(ctx context.Context, target ScanTarget) []v1alpha1.FoundDevice {
	search := unitSearch{endpoint: "tcp://" + target.HostPort, reportSlow: target.ReportSlow}
	dial := func(ctx context.Context, network, hostPort string) (net.Conn, error) {
		conn, err := target.connect(ctx, network, hostPort)
		if err == nil {
			search.connected.Store(true)
		}
		return conn, err
	}
	search.client = modbus.New(dial, driver.NewConnectLimit(1))
	return search.run(ctx, target.UnitIDs)
}

// run asks one unit id after the other.
func (s *unitSearch) run(ctx context.Context, unitIDs string) (found []v1alpha1.FoundDevice) {
	units, err := ranges.UnitIDs(unitIDs)
	if err != nil {
		return nil
	}
	s.unitTimeout = scanTimeout
	defer func() {
		s.releaseCurrent()
		s.forgetKnown()
	}()
	for _, id := range units {
		err := s.checkWithRetry(ctx, id)
		if err == nil {
			found = append(found, s.describe(ctx, id))
			continue
		}
		noModbusServer := !s.connected.Load() || driver.ReasonOf(err) == driver.ReasonProtocolError
		if ctx.Err() != nil || noModbusServer {
			break
		}
	}
	return found
}

// checkWithRetry checks a unit, and checks it once more if the timeout may have been too short.
func (s *unitSearch) checkWithRetry(ctx context.Context, id uint8) error {
	err := s.check(ctx, id)
	if !isNoResponse(err) {
		return err
	}
	timeoutRaised := s.adaptToTimeouts(ctx)
	if !timeoutRaised {
		return err
	}
	return s.check(ctx, id)
}

// describe reads the identity and the SunSpec models of the unit that has just responded.
func (s *unitSearch) describe(ctx context.Context, id uint8) v1alpha1.FoundDevice {
	device := v1alpha1.FoundDevice{Protocol: v1alpha1.ProtocolModbus, Endpoint: s.endpoint, UnitID: new(int32(id))}
	device.Identity = s.identify(ctx)
	if s.current == nil {
		// The unit has ignored the identity request, and adaptToTimeouts has released it. A new check opens it again.
		if err := s.check(ctx, id); err != nil {
			return device
		}
	}
	device.SunSpecModels = s.listModels(ctx)
	return device
}

// check opens a unit, makes it the current one, and reads one register to see whether it exists. The first unit that responds becomes the
// known one. Asking for the identity would not do, because many units never respond to that request.
func (s *unitSearch) check(ctx context.Context, id uint8) error {
	config := modbus.Config{Endpoint: s.endpoint, UnitID: id, Timeout: gatewayWait, ConnectDelay: s.connectDelay, Scan: true}
	unit, err := s.client.Open(config)
	if err != nil {
		return err
	}
	s.releaseCurrent()
	s.current = unit
	ctx, cancel := s.withUnitTimeout(ctx)
	defer cancel()
	began := time.Now()
	_, err = unit.Check(ctx)
	elapsed := time.Since(began)
	if err == nil && s.known == nil {
		s.known = unit
		// An earlier missing response may have raised the timeout. Return to the short one if the line turns out to be quick.
		if elapsed < quickResponse {
			s.unitTimeout = scanTimeout
		}
	}
	// Report a slow scan if a missing unit has cost clearly more than the short timeout.
	if err != nil && elapsed > scanTimeout*3/2 {
		s.reportSlow()
	}
	return err
}

// withUnitTimeout limits ctx to unitTimeout. For gatewayWait it adds no limit, because each unit is opened with that timeout.
func (s *unitSearch) withUnitTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if s.unitTimeout == gatewayWait {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, s.unitTimeout)
}

// identify returns the identity of the current unit, or nil.
func (s *unitSearch) identify(ctx context.Context) *v1alpha1.DeviceIdentity {
	limited, cancel := s.withUnitTimeout(ctx)
	defer cancel()
	identity, err := s.current.Identify(limited)
	if err == nil {
		return identityOf(identity)
	}
	if isNoResponse(err) {
		// Wait until the gateway is free. Otherwise the next unit would seem to be missing.
		s.adaptToTimeouts(ctx)
	}
	return nil
}

// listModels returns the IDs of the SunSpec models of the current unit.
func (s *unitSearch) listModels(ctx context.Context) []int32 {
	var ids []int32
	for len(ids) < MaxSunSpecModels {
		// Read register 0, the ID, of the next model of any type.
		next := address.Model{First: address.CommonModel, Last: address.EndOfModels - 1, Index: len(ids)}
		limited, cancel := s.withUnitTimeout(ctx)
		samples, err := s.current.Read(limited, []driver.Channel{{Address: fmt.Sprintf("sunspec:%s:0", next), DataType: driver.Uint16}})
		cancel()
		if err != nil {
			if isNoResponse(err) {
				s.adaptToTimeouts(ctx)
			}
			break
		}
		id, ok := samples[0].Value.(uint16)
		if !ok {
			break
		}
		ids = append(ids, int32(id))
	}
	return ids
}

// adaptToTimeouts is called after a unit did not respond. It waits until the gateway is free again. If the timeout may have been too short,
// it raises unitTimeout to gatewayWait and returns true, so that the caller can try again.
func (s *unitSearch) adaptToTimeouts(ctx context.Context) bool {
	// There is nothing to adapt if the timeout is already the long one, or if the host has never accepted a connection.
	if s.unitTimeout == gatewayWait || !s.connected.Load() {
		return false
	}
	if s.known == nil {
		s.awaitWarmUp(ctx)
		s.unitTimeout = gatewayWait
		return true
	}
	quick := s.askKnown(ctx)
	if quick {
		// The gateway was free, so the missing response was not caused by the short timeout.
		return false
	}
	s.unitTimeout = gatewayWait
	return true
}

// awaitWarmUp pauses now and after each further connect, because a device may ignore requests for a while after a connect.
func (s *unitSearch) awaitWarmUp(ctx context.Context) {
	s.connectDelay = warmUpDelay
	wakeup.Sleep(ctx, warmUpDelay)
}

// askKnown releases the current unit, and asks the known unit. It forgets a known unit that no longer responds.
func (s *unitSearch) askKnown(ctx context.Context) (quick bool) {
	s.releaseCurrent()
	began := time.Now()
	if _, err := s.known.Check(ctx); err != nil {
		s.forgetKnown()
		return false
	}
	return time.Since(began) < quickResponse
}

// releaseCurrent closes the current unit, unless it is the known one.
func (s *unitSearch) releaseCurrent() {
	if s.current != nil && s.current != s.known {
		_ = s.current.Close()
	}
	s.current = nil
}

func (s *unitSearch) forgetKnown() {
	if s.known != nil {
		_ = s.known.Close()
	}
	s.known = nil
}

// isNoResponse reports whether an error means that no response came in time.
func isNoResponse(err error) bool {
	if err == nil {
		return false
	}
	reason := driver.ReasonOf(err)
	return reason == driver.ReasonTimeout || reason == driver.ReasonNotMeasured
}
