package protocol

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver/s7/s7test"
	"github.com/fieldplane/fieldplane/pkg/driver/testnet"
)

// Req: F-14
func TestScanFindsTheSlot(t *testing.T) {
	for _, family := range []s7test.Family{s7test.S7300, s7test.S7400, s7test.S71200, s7test.S71500} {
		synctest.Test(t, func(t *testing.T) {
			var network testnet.Network
			plc := s7test.New("127.0.0.1:0", family).ForbidPutGet(true)
			require.NoError(t, plc.StartIn(&network))
			defer plc.Stop()
			found := scanS7(t.Context(), ScanTarget{HostPort: plc.Addr(), Dial: network.Dial})
			require.Len(t, found, 1, family)
			assert.Equal(t, plc.Identity().OrderNumber, found[0].Identity.Product)
			assert.EqualValues(t, family.Slot(), *SpecFor(&found[0]).S7.Slot)
		})
	}
}

// Req: F-14
func TestScanFindsLogoByItsTSAP(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var network testnet.Network
		plc := s7test.New("127.0.0.1:0", s7test.LOGO)
		require.NoError(t, plc.StartIn(&network))
		defer plc.Stop()
		found := scanS7(t.Context(), ScanTarget{HostPort: plc.Addr(), Dial: network.Dial})
		require.Len(t, found, 1)
		spec := SpecFor(&found[0])
		assert.Equal(t, "02.00", spec.S7.RemoteTSAP)
		assert.Empty(t, validateS7(&v1alpha1.IOModuleSpec{S7: spec.S7}, nil))
	})
}

// Req: F-14
func TestOverlappingWordsAreSuspects(t *testing.T) {
	for address, suspect := range map[string]bool{
		"MW11": true, "MW9": true, "DB1.DBD2": true, "VW6": true,
		"MW12": false, "MB11": false, "M11.0": false, "QW11": false, "DB1.DBD4": false, "DB2.DBD2": false, "DB1.DBD8": false,
	} {
		spec := &v1alpha1.IOModuleSpec{Channels: []v1alpha1.Channel{{Address: "MW10"}, {Address: "DB1.DBD0", Count: new(int32(2))}}}
		assert.Equal(t, suspect, s7Row.Memory.Suspects(spec, []v1alpha1.Channel{{Address: address}})[0] != "", address)
	}
}

// Req: F-14
func TestNotationsOfOneCPUAreOneDevice(t *testing.T) {
	network := s7Row.Network
	usual := &v1alpha1.IOModuleSpec{S7: &v1alpha1.S7Connection{}}
	for _, connection := range []v1alpha1.S7Connection{{Slot: new(int32(0))}, {LocalTSAP: "01.00", RemoteTSAP: "02.01"}} {
		spec := &v1alpha1.IOModuleSpec{S7: &connection}
		assert.Equal(t, network.OutputDevice(usual), network.OutputDevice(spec))
		assert.Equal(t, network.IdentityDevice(usual), network.IdentityDevice(spec))
	}
	other := &v1alpha1.IOModuleSpec{S7: &v1alpha1.S7Connection{Rack: new(int32(1))}}
	assert.NotEqual(t, network.IdentityDevice(usual), network.IdentityDevice(other))
	assert.NotEqual(t, network.WriteTarget(usual), network.WriteTarget(other))
}

func TestTSAPsReplaceRackAndSlot(t *testing.T) {
	for want, connection := range map[string]v1alpha1.S7Connection{
		"remoteTSAP: Required value": {LocalTSAP: "01.00"},
		"two hexadecimal bytes":      {LocalTSAP: "0x100", RemoteTSAP: "02.00"},
		"absent with rack or slot":   {LocalTSAP: "01.00", RemoteTSAP: "4d.57", Slot: new(int32(0))},
	} {
		errs := validateS7(&v1alpha1.IOModuleSpec{S7: &connection}, nil)
		require.Len(t, errs, 1, want)
		assert.ErrorContains(t, errs[0], want)
	}
}
