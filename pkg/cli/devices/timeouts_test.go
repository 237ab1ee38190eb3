package devices

import (
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/driver"
)

func dialAbsentHost(ctx context.Context, _, _ string) (net.Conn, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func dialSilentDevice(context.Context, string, string) (net.Conn, error) {
	client, device := net.Pipe()
	go io.Copy(io.Discard, device)
	return client, nil
}

// blamedChecks measures a device several times, and returns the check that doctor blames after each timeout.
func blamedChecks(t *testing.T, spec string, dial func(context.Context, string, string) (net.Conn, error)) (blamed []check) {
	module := meter(inState(v1alpha1.ModuleFault, string(driver.ReasonTimeout)))
	module.Spec = v1alpha1.IOModuleSpec{}
	require.NoError(t, yaml.UnmarshalStrict([]byte(spec), &module.Spec))
	v1alpha1.SetObjectDefaults_IOModule(module)
	environment := protocol.Environment{Dial: dial, Connects: driver.NewConnectLimit(1)}
	device, err := protocol.Of(&module.Spec).NewDriver(environment).Open(&module.Spec)
	require.NoError(t, err)
	defer device.Close()
	for range 3 {
		_, err := device.Check(t.Context())
		require.Equal(t, driver.ReasonTimeout, driver.ReasonOf(err), err)
		module.Status.Reason = string(driver.ReasonTimeout)
		if driver.IsConnectTimeout(err) {
			// The probe does the same.
			module.Status.Reason = string(driver.ReasonHostUnreachable)
		}
		for _, r := range diagnose(module, nil, nil) {
			if r.result == resultFailed {
				blamed = append(blamed, r.check)
				assert.Equal(t, r.check == checkAddress, strings.Contains(r.advice, "cable"), r.advice)
			}
		}
	}
	return blamed
}

// Req: F-07
func TestDoctorBlamesTheStepThatTimesOut(t *testing.T) {
	for name, c := range map[string]struct {
		settings string
		silent   check
	}{
		"modbus":     {`endpoint: "tcp://192.0.2.1"`, checkUnitIDOrCPU},
		"s7":         {`endpoint: "tcp://192.0.2.1"`, checkProtocol},
		"ethernetip": {`endpoint: "tcp://192.0.2.1"`, checkProtocol},
		"opcua":      {`endpoint: "opc.tcp://192.0.2.1", securityPolicy: None`, checkProtocol},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				spec := fmt.Sprintf("{protocol: %s, %[1]s: {%s}}", name, c.settings)
				assert.Equal(t, []check{checkAddress, checkAddress, checkAddress}, blamedChecks(t, spec, dialAbsentHost))
				assert.Equal(t, []check{c.silent, c.silent, c.silent}, blamedChecks(t, spec, dialSilentDevice))
			})
		})
	}
}
