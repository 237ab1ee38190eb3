package ethernetip

import (
	"testing"

	"github.com/danomagnum/gologix"
	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// Req: P-13 (libplctag#213: wrong path or slot)
func TestForwardOpenStatus(t *testing.T) {
	for _, c := range []struct {
		name   string
		status cipStatus
		want   driver.Reason
	}{
		{"device without connections (Micro800)", cipStatus{0x08, 0}, driver.ReasonPathRejected},
		{"no such port", cipStatus{0x01, 0x0311}, driver.ReasonPathRejected},
		{"empty slot", cipStatus{0x01, 0x0312}, driver.ReasonPathRejected},
		{"invalid path", cipStatus{0x01, 0x0315}, driver.ReasonPathRejected},
		{"path segment error", cipStatus{0x04, 0}, driver.ReasonPathRejected},
		{"path destination unknown", cipStatus{0x05, 0}, driver.ReasonPathRejected},
		{"unknown status", cipStatus{0x55, 0x7777}, driver.ReasonPathRejected},
		{"unknown connection failure", cipStatus{0x01, 0x7777}, driver.ReasonPathRejected},
		{"too many connections", cipStatus{0x01, 0x0113}, driver.ReasonTooManySessions},
		{"no resources", cipStatus{0x02, 0}, driver.ReasonTooManySessions},
		{"silent CPU", cipStatus{0x01, 0x0204}, driver.ReasonUnitNotResponding},
		{"connection of a previous run", cipStatus{0x01, 0x0100}, driver.ReasonDeviceBusy},
	} {
		t.Run(c.name, func(t *testing.T) {
			err := c.status.openError("192.0.2.1:44818", "1,5")
			assert.Equal(t, c.want, err.Reason, c.status)
			assert.False(t, err.Responded, c.status)
			assert.Contains(t, err.Error(), `"1,5"`)
		})
	}
}

// Req: P-13
func TestRequestStatus(t *testing.T) {
	for _, c := range []struct {
		name      string
		status    cipStatus
		want      driver.Reason
		responded bool
	}{
		{"no such tag", cipStatus{0x04, 0}, driver.ReasonConfigurationError, true},
		{"no such member", cipStatus{0x05, 0x0001}, driver.ReasonConfigurationError, true},
		{"beyond the end", cipStatus{0xFF, 0x2105}, driver.ReasonConfigurationError, true},
		{"another type", cipStatus{0xFF, 0x2107}, driver.ReasonConfigurationError, true},
		{"no such service", cipStatus{0x08, 0}, driver.ReasonNotSupported, true},
		{"no resources now", cipStatus{0x02, 0}, driver.ReasonDeviceBusy, true},
		{"the keyswitch", cipStatus{0x10, 0x2101}, driver.ReasonDeviceBusy, true},
		{"unknown status", cipStatus{0x77, 0}, driver.ReasonDeviceFailure, true},
		{"unknown extended status", cipStatus{0xFF, 0x1234}, driver.ReasonDeviceFailure, true},
		{"lost connection", cipStatus{0x07, 0}, driver.ReasonConnectionLost, false},
		{"silent CPU", cipStatus{0x01, 0x0204}, driver.ReasonUnitNotResponding, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			err := c.status.requestError()
			assert.Equal(t, c.want, err.Reason, c.status)
			assert.Equal(t, c.responded, err.Responded, c.status)
		})
	}
}

// Req: P-13
func TestHiddenTagNamesExternalAccess(t *testing.T) {
	for _, status := range []cipStatus{{0x04, 0}, {0x05, 0}, {0x0F, 0}} {
		assert.ErrorContains(t, status.requestError(), "External Access", status)
	}
}

func TestParseReply(t *testing.T) {
	for _, c := range []struct {
		name  string
		data  []byte
		want  cipStatus
		wrong bool
	}{
		{"success", []byte{0xCC, 0, 0, 0, 1, 2}, cipStatus{}, false},
		{"a status", []byte{0xCC, 0, 5, 0}, cipStatus{5, 0}, false},
		{"an extended status", []byte{0xCC, 0, 0xFF, 1, 0x05, 0x21}, cipStatus{0xFF, 0x2105}, false},
		{"two words of extended status", []byte{0xCC, 0, 1, 2, 0x13, 1, 9, 9}, cipStatus{1, 0x0113}, false},
		{"another service", []byte{0xCD, 0, 0, 0}, cipStatus{}, true},
		{"a request", []byte{0x4C, 0, 0, 0}, cipStatus{}, true},
		{"half an extended status", []byte{0xCC, 0, 1, 1, 5}, cipStatus{}, true},
		{"empty reply", nil, cipStatus{}, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			r, err := parseReply(gologix.CIPService_Read, c.data)
			assert.Equal(t, c.wrong, err != nil)
			assert.Equal(t, c.want, r.status)
			if err != nil {
				assert.ErrorIs(t, err, errMalformedReply, "want a malformed reply error")
			}
		})
	}
}
