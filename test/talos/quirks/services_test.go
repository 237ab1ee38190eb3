package quirks

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/siderolabs/crypto/x509"
	"github.com/siderolabs/talos/pkg/machinery/api/common"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	"github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/container"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/siderolabs/talos/pkg/machinery/config/types/network"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/etcd"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	timeresource "github.com/siderolabs/talos/pkg/machinery/resources/time"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fieldplane/fieldplane/test/talos/machines"
)

const (
	unknownFlag = "no-such-flag"
	// etcdFlag is a valid flag of etcd.
	etcdFlag = "--snapshot-count=9000"
)

// etcdWaitsForBootstrap shows that Talos 1.15 ends its boot without an etcd.
func (m *machine) etcdWaitsForBootstrap(t *testing.T) {
	m.waitUntilBootstrapIsDue(t)
	m.pause()
	stage := runtime.MachineStageBooting
	if m.managesEtcd {
		stage = runtime.MachineStageRunning
	}
	assert.False(t, m.waitForStage(t, stage).Ready)
	assert.Equal(t, !m.managesEtcd, m.isListed(t, "etcd"))
	m.waitForUnmet(t, "services", "etcd not running")
}

func (m *machine) etcdCrashesAfterBootstrap(t *testing.T) {
	m.wait.NoError(t, func() error { return m.bootstrap(t) })

	message := m.waitForService(t, "etcd", "Waiting", `going to restart forever: task "etcd" failed: exit code 2 (last log "`)
	assert.NotContains(t, message, unknownFlag, "the usage of etcd displaces the cause")
	m.waitForLog(t, constants.SystemContainerdNamespace, common.ContainerDriver_CONTAINERD, "etcd", "not defined: -"+unknownFlag)
	m.waitForUnmet(t, "services", "etcd not running")

	files, err := m.etcdFiles(t)
	require.NoError(t, err)
	assert.Equal(t, []string{"."}, files)
}

func (m *machine) secondBootstrapStartsEtcd(t *testing.T) {
	m.apply(t, m.config)
	m.pause()
	m.waitForService(t, "etcd", "Waiting", "exit code 2")

	require.NoError(t, m.bootstrap(t))
	m.waitForService(t, "etcd", "Running", "Health check successful")
	m.waitForReady(t)
	assert.Equal(t, codes.AlreadyExists, client.StatusCode(m.bootstrap(t)))
}

func (m *machine) correctionStartsEtcd(t *testing.T) {
	assert.Equal(t, codes.AlreadyExists, client.StatusCode(m.bootstrap(t)), "although etcd has no data")

	m.apply(t, m.config)
	m.waitForService(t, "etcd", "Running", "Health check successful")
	m.waitForReady(t)
	assert.Equal(t, codes.AlreadyExists, client.StatusCode(m.bootstrap(t)))
}

func (m *machine) unknownFlagCrashesKubelet(t *testing.T) {
	m.apply(t, m.patched(t, m.flag(kubelet, unknownFlag, "1")))
	message := m.waitForService(t, "kubelet", "Waiting", `task "kubelet" failed: exit code 1 (last log "`)
	assert.Contains(t, message, "unknown flag: --"+unknownFlag)
	m.waitForUnmet(t, "services", "kubelet not running")

	m.apply(t, m.config)
	m.waitForReady(t)
}

func (m *machine) apiDoesNotRestartEtcd(t *testing.T) {
	err := m.do(t, func(ctx context.Context, c *client.Client) error {
		_, err := c.ServiceRestart(ctx, "etcd")
		return err
	})
	assert.ErrorContains(t, err, "doesn't support restart")
}

func (m *machine) changeEtcdFlag(t *testing.T) {
	m.change(t, machines.EtcdFlag(m.contract, "snapshot-count", "9000"))
}

func (m *machine) etcdKeepsItsFlags(t *testing.T) {
	m.changeEtcdFlag(t)
	m.pause()
	m.waitForReady(t)
	assert.False(t, m.runsWith(t, etcdFlag))
}

func (m *machine) newFlagsRestartEtcd(t *testing.T) {
	before := m.annotations(t, k8s.APIServerID)
	m.changeEtcdFlag(t)
	m.wait.For(t, "an etcd with the flag", func() bool { return m.runsWith(t, etcdFlag) })
	m.waitForService(t, "etcd", "Running", "Health check successful")
	m.waitForReady(t)
	assert.Equal(t, before, m.annotations(t, k8s.APIServerID), "the API server has got a new pod")
}

// trialRestoresEtcd needs no API server and no client: Talos itself takes back the flag with which etcd crashes.
func (m *machine) trialRestoresEtcd(t *testing.T) {
	_, err := m.send(t, &machineapi.ApplyConfigurationRequest{
		Data:           encode(t, m.patched(t, machines.EtcdFlag(m.contract, unknownFlag, "1"))),
		Mode:           machineapi.ApplyConfigurationRequest_TRY,
		TryModeTimeout: durationpb.New(time.Minute),
	})
	require.NoError(t, err)
	m.waitForService(t, "etcd", "Waiting", "exit code 2")
	if m.Node != nil {
		require.True(t, m.Node.ExpireTrial())
	}
	m.waitForService(t, "etcd", "Running", "Health check successful")
	m.waitForReady(t)
	assert.True(t, m.runsWith(t, etcdFlag))
}

// etcdIgnoresForeignSubnet shows that a healthy etcd may lack the settings of the configuration.
func (m *machine) etcdIgnoresForeignSubnet(t *testing.T) {
	const subnet = "192.0.2.0/24"
	m.apply(t, m.patched(t, machines.Document("EtcdMemberConfig", "advertisedSubnets: ["+subnet+"]")))
	getWhen(t, m, etcd.ConfigID, func(requested *etcd.Config) bool {
		return slices.Contains(requested.TypedSpec().AdvertiseValidSubnets, subnet)
	})
	m.pause()
	assert.Contains(t, mustGet[*etcd.Spec](t, m, etcd.SpecID).TypedSpec().AdvertisedAddresses, m.Address)
	m.waitForService(t, "etcd", "Running", "Health check successful")

	m.apply(t, m.config)
	m.waitForReady(t)
}

func (m *machine) rebootGivesEtcdItsFlags(t *testing.T) {
	m.reboot(t)
	m.waitForReady(t)
	assert.True(t, m.runsWith(t, etcdFlag))
}

// reboot returns when the machine responds again. The versions of its resources then begin again, with a new time of creation.
func (m *machine) reboot(t *testing.T) {
	before := mustGet[*runtime.MachineStatus](t, m, runtime.MachineStatusID).Metadata().Created()
	require.NoError(t, m.do(t, func(ctx context.Context, c *client.Client) error { return c.Reboot(ctx) }))
	getWhen(t, m, runtime.MachineStatusID, func(status *runtime.MachineStatus) bool { return !status.Metadata().Created().Equal(before) })
}

func (m *machine) servicesWaitForTime(t *testing.T) {
	// The machine itself is no time server.
	own := m.edited(t, func(c *v1alpha1.Config) {
		// All supported versions of Talos know this field.
		c.MachineConfig.MachineTime = &v1alpha1.TimeConfig{TimeServers: []string{"127.0.0.1"}}
	})
	withoutTime, err := container.New(slices.DeleteFunc(own.Documents(), func(document config.Document) bool {
		return document.Kind() == network.TimeSyncKind
	})...)
	require.NoError(t, err)

	m.apply(t, withoutTime)
	m.pause()
	assert.True(t, mustGet[*timeresource.Status](t, m, timeresource.StatusID).TypedSpec().Synced, "before a reboot")

	m.reboot(t)
	for _, id := range []string{"etcd", "kubelet", "trustd"} {
		m.waitForService(t, id, "Waiting", "time sync")
	}
	m.waitForUnmet(t, "time", "time is not synced")
	assert.ErrorContains(t, m.bootstrap(t), "time is not in sync yet")
	assert.ErrorContains(t, m.do(t, func(ctx context.Context, c *client.Client) error {
		_, err := c.Time(ctx)
		return err
	}), "error querying NTP server")

	m.apply(t, m.config)
	m.waitForReady(t)
}

// apidFollowsRotation takes the three steps of talosctl rotate-ca.
func (m *machine) apidFollowsRotation(t *testing.T) {
	authority, err := secrets.NewTalosCA(anHourAgo(), m.contract)
	require.NoError(t, err)
	next := x509.NewCertificateAndKeyFromCertificateAuthority(authority)
	previous := m.config.Machine().Security().IssuingCA()

	for _, step := range []struct {
		issuing  *x509.PEMEncodedCertificateAndKey
		accepted []*x509.PEMEncodedCertificate
		// admitsPrevious is true if a client with a certificate of the previous CA gets in.
		admitsPrevious bool
	}{
		{previous, []*x509.PEMEncodedCertificate{{Crt: next.Crt}}, true},
		{next, []*x509.PEMEncodedCertificate{{Crt: previous.Crt}}, true},
		{next, nil, false},
	} {
		m.config = m.edited(t, func(c *v1alpha1.Config) {
			c.MachineConfig.MachineCA = step.issuing
			c.MachineConfig.MachineAcceptedCAs = step.accepted
		})
		m.apply(t, m.config)

		m.access = m.accessWith(t, step.issuing, previous)
		m.wait.For(t, "the answer to a client of the previous CA", func() bool {
			_, err := get[*runtime.Version](t, m, "version")
			return (err == nil) == step.admitsPrevious
		})
		m.access = m.accessWith(t, step.issuing, next)
		m.waitForReady(t)
	}
}
