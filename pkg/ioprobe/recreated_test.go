package ioprobe

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
)

// Req: S-05
func TestDeletedIOModuleReachesOnlyItsOwnDevice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.device("tcp://a")
		s.apply(t, entry("a", "tcp://a", 1))
		s.until(t, "a", "online", online)
		for endpoint, want := range map[string]bool{"tcp://a": true, "tcp://b": false} {
			spec := v1alpha1.IOModuleSpec{Protocol: v1alpha1.ProtocolModbus, Modbus: &v1alpha1.ModbusConnection{Endpoint: endpoint}}
			_, _, leave, err := s.joinSupervisor(t.Context(), probeapi.Target{UID: "deleted", Device: probeapi.DeviceOf(&spec)})
			assert.Equal(t, want, err == nil, "%s: %v", endpoint, err)
			if err == nil {
				leave()
			}
		}
	})
}
