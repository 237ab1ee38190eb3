package quirks

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/controller/generic"
	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/siderolabs/crypto/x509"
	"github.com/siderolabs/talos/pkg/machinery/api/common"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	clientconfig "github.com/siderolabs/talos/pkg/machinery/client/config"
	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/encoder"
	"github.com/siderolabs/talos/pkg/machinery/config/generate"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	machinetype "github.com/siderolabs/talos/pkg/machinery/config/machine"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"github.com/siderolabs/talos/pkg/machinery/role"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/talos/machines"
)

const (
	// schematic is that of an image without extensions.
	schematic = "376567988ad370138ad8b2698212367b8edcb69b5fd68c80be1f2ec7d603b4ba"
	installer = "factory.talos.dev/metal-installer/" + schematic + ":"
)

// callLimit limits one call. Talos needs 5 s to refuse some.
const callLimit = 30 * time.Second

// machine is the control plane under test. It uses only Talos's own client, and no code of the product.
type machine struct {
	machines.Machine

	wait testkit.Wait
	// contract is that of the machine's version. The configuration has its format.
	contract *config.VersionContract
	// documents is true from Talos 1.14 on, and managesEtcd from 1.15 on.
	documents, managesEtcd bool
	// config is a configuration that works. A check may change it, if the machine runs it afterwards.
	config config.Provider
	// access is nil in maintenance mode.
	access *clientconfig.Config
}

// newMachine generates the configuration of a machine in maintenance mode.
func newMachine(t *testing.T, found machines.Machine) *machine {
	m := &machine{Machine: found, wait: testkit.Within(15 * time.Minute).Every(500 * time.Millisecond)}
	if settings.Simulated() {
		m.wait = testkit.Within(time.Minute).Every(20 * time.Millisecond)
	}

	version := mustGet[*runtime.Version](t, m, "version").TypedSpec().Version
	contract, err := config.ParseContractFromVersion(version)
	require.NoError(t, err)
	m.contract = contract
	m.documents = machines.HasDocuments(contract)
	m.managesEtcd = machines.ManagesEtcd(contract)
	bundle, err := secrets.NewBundle(secrets.NewFixedClock(anHourAgo()), contract)
	require.NoError(t, err)

	endpoint := "https://" + netip.AddrPortFrom(m.Address, constants.DefaultControlPlanePort).String()
	kubernetes := settings.KubernetesVersion
	if settings.Simulated() {
		// All three versions of Talos support it.
		kubernetes = "v1.36.3"
	}
	input, err := generate.NewInput("quirks", endpoint, strings.TrimPrefix(kubernetes, "v"),
		generate.WithVersionContract(contract), generate.WithSecretsBundle(bundle),
		generate.WithInstallDisk(settings.InstallDisk), generate.WithInstallImage(installer+version))
	require.NoError(t, err)
	m.config, err = input.Config(machinetype.TypeControlPlane)
	require.NoError(t, err)

	// These save more than a minute at each restart of a real API server. The previous one waits 30 s for its watches, and KubePrism needs
	// up to 50 s to find the new one.
	m.config = m.patched(t, m.flag(apiServer, "shutdown-send-retry-after", "true"),
		m.inFormat("machine: {features: {kubePrism: {enabled: false}}}", "KubePrismConfig", "$patch: delete"))
	m.config = m.patched(t, settings.Patches(contract).List()...)
	return m
}

// inFormat returns a patch of v1alpha1 for Talos 1.13, and else a document.
func (m *machine) inFormat(previous, kind string, fields ...string) string {
	if m.documents {
		return machines.Document(kind, fields...)
	}
	return previous
}

// program has the places of a program's settings in both formats.
type program struct{ section, field, kind string }

var (
	apiServer         = program{"cluster", "apiServer", "KubeAPIServerConfig"}
	controllerManager = program{"cluster", "controllerManager", "KubeControllerManagerConfig"}
	scheduler         = program{"cluster", "scheduler", "KubeSchedulerConfig"}
	kubelet           = program{"machine", "kubelet", "KubeletConfig"}
)

// flag returns a patch that gives a program a flag.
func (m *machine) flag(p program, name, value string) string {
	args := fmt.Sprintf("extraArgs: {%s: %q}", name, value)
	return m.inFormat(fmt.Sprintf("%s: {%s: {%s}}", p.section, p.field, args), p.kind, args)
}

// anHourAgo is the start of certificates, so that a small difference of the clocks does not matter.
func anHourAgo() time.Time { return time.Now().Add(-time.Hour) }

// accessWith returns the access of an administrator who expects a certificate of one CA, and has a certificate of another.
func (m *machine) accessWith(t *testing.T, serverCA, clientCA *x509.PEMEncodedCertificateAndKey) *clientconfig.Config {
	bundle := secrets.Bundle{Clock: secrets.NewFixedClock(anHourAgo()), Certs: &secrets.Certs{OS: clientCA}}
	pair, err := bundle.GenerateTalosAPIClientCertificate(role.MakeSet(role.Admin))
	require.NoError(t, err)
	return clientconfig.NewConfig("quirks", []string{m.Address.String()}, serverCA.Crt, pair)
}

// call uses a new connection, because the machine often closes them.
func call[T any](t *testing.T, m *machine, do func(context.Context, *client.Client) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(t.Context(), callLimit)
	defer cancel()

	access := client.WithConfig(m.access)
	if m.access == nil {
		access = client.WithTLSConfig(&tls.Config{InsecureSkipVerify: true})
	}
	c, err := client.New(ctx, access, client.WithEndpoints(m.Address.String()), client.WithGRPCDialOptions(grpc.WithNoProxy()))
	require.NoError(t, err)
	defer c.Close()
	return do(ctx, c)
}

// do is like call, for calls without a result.
func (m *machine) do(t *testing.T, do func(context.Context, *client.Client) error) error {
	_, err := call(t, m, func(ctx context.Context, c *client.Client) (any, error) { return nil, do(ctx, c) })
	return err
}

func get[T generic.ResourceWithRD](t *testing.T, m *machine, id string) (T, error) {
	return call(t, m, func(ctx context.Context, c *client.Client) (T, error) { return safe.StateGetByID[T](ctx, c.COSI, id) })
}

// getWhen waits until a resource exists and meets a condition.
func getWhen[T generic.ResourceWithRD](t *testing.T, m *machine, id string, condition func(T) bool) (found T) {
	t.Helper()
	m.wait.Until(t, func() string {
		var err error
		if found, err = get[T](t, m, id); err != nil {
			return err.Error()
		}
		return testkit.Unless(condition(found), "%s is %+v", found.Metadata(), found.Spec())
	})
	return found
}

// mustGet waits until a resource exists.
func mustGet[T generic.ResourceWithRD](t *testing.T, m *machine, id string) T {
	t.Helper()
	return getWhen(t, m, id, func(T) bool { return true })
}

func convert[T any](t *testing.T, untyped map[string]any) (typed T) {
	data, err := json.Marshal(untyped)
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(data, &typed))
	return typed
}

func (m *machine) patched(t *testing.T, patches ...string) config.Provider {
	return machines.Patched(t, m.config, patches...)
}

func (m *machine) edited(t *testing.T, edit func(*v1alpha1.Config)) config.Provider {
	edited, err := m.config.PatchV1Alpha1(func(c *v1alpha1.Config) error {
		edit(c)
		return nil
	})
	require.NoError(t, err)
	return edited
}

func encode(t *testing.T, cfg config.Provider) []byte {
	data, err := cfg.EncodeBytes(encoder.WithComments(encoder.CommentsDisabled))
	require.NoError(t, err)
	return data
}

// send returns the mode that Talos has chosen.
func (m *machine) send(t *testing.T, request *machineapi.ApplyConfigurationRequest) (machineapi.ApplyConfigurationRequest_Mode, error) {
	return call(t, m, func(ctx context.Context, c *client.Client) (machineapi.ApplyConfigurationRequest_Mode, error) {
		response, err := c.ApplyConfiguration(ctx, request)
		if err != nil {
			return 0, err
		}
		return response.GetMessages()[0].GetMode(), nil
	})
}

// apply sends a configuration. Talos must respond that it needs no reboot.
func (m *machine) apply(t *testing.T, cfg config.Provider) {
	t.Helper()
	mode, err := m.send(t, &machineapi.ApplyConfigurationRequest{Data: encode(t, cfg), Mode: machineapi.ApplyConfigurationRequest_AUTO})
	require.NoError(t, err)
	require.Equal(t, machineapi.ApplyConfigurationRequest_NO_REBOOT, mode)
}

// configure sends the first configuration.
func (m *machine) configure(t *testing.T, cfg config.Provider) {
	m.apply(t, cfg)
	ca := cfg.Machine().Security().IssuingCA()
	m.access = m.accessWith(t, ca, ca)
}

// change applies patches that stay.
func (m *machine) change(t *testing.T, patches ...string) {
	t.Helper()
	m.config = m.patched(t, patches...)
	m.apply(t, m.config)
}

func (m *machine) bootstrap(t *testing.T) error {
	return m.do(t, func(ctx context.Context, c *client.Client) error {
		return c.Bootstrap(ctx, &machineapi.BootstrapRequest{})
	})
}

// waitUntilBootstrapIsDue waits until a new control plane lacks only an etcd.
func (m *machine) waitUntilBootstrapIsDue(t *testing.T) {
	t.Helper()
	if m.managesEtcd {
		m.waitForStage(t, runtime.MachineStageRunning)
	} else {
		m.waitForService(t, "etcd", "Preparing", "")
	}
}

func (m *machine) waitForStage(t *testing.T, stage runtime.MachineStage) runtime.MachineStatusStatus {
	t.Helper()
	reached := func(status *runtime.MachineStatus) bool { return status.TypedSpec().Stage == stage }
	return getWhen(t, m, runtime.MachineStatusID, reached).TypedSpec().Status
}

func (m *machine) waitForUnmet(t *testing.T, name, text string) {
	t.Helper()
	getWhen(t, m, runtime.MachineStatusID, func(status *runtime.MachineStatus) bool {
		return slices.ContainsFunc(status.TypedSpec().Status.UnmetConditions, func(unmet runtime.UnmetCondition) bool {
			return unmet.Name == name && strings.Contains(unmet.Reason, text)
		})
	})
}

// waitForReady waits until the machine and all its static pods are ready.
func (m *machine) waitForReady(t *testing.T) {
	t.Helper()
	for _, name := range staticPods {
		m.waitForContainer(t, name, isReady)
	}
	getWhen(t, m, runtime.MachineStatusID, func(status *runtime.MachineStatus) bool {
		return status.TypedSpec().Stage == runtime.MachineStageRunning && status.TypedSpec().Status.Ready
	})
}

// waitForService waits until a service has a state, and its last event contains a text. It returns the message of that event.
func (m *machine) waitForService(t *testing.T, id, state, text string) (message string) {
	t.Helper()
	m.wait.Until(t, func() string {
		list, err := call(t, m, func(ctx context.Context, c *client.Client) ([]client.ServiceInfo, error) {
			return c.ServiceInfo(ctx, id)
		})
		if err != nil || len(list) == 0 {
			return fmt.Sprintf("no service %s: %v", id, err)
		}
		service := list[0].Service
		for _, event := range service.GetEvents().GetEvents() {
			message = event.GetMsg()
		}
		reached := service.GetState() == state && strings.Contains(message, text)
		return testkit.Unless(reached, "%s is %s: %s", id, service.GetState(), message)
	})
	return message
}

// waitForLog waits until the last lines of a log contain a substring.
func (m *machine) waitForLog(t *testing.T, namespace string, driver common.ContainerDriver, id, text string) {
	t.Helper()
	m.wait.Until(t, func() string {
		log, err := call(t, m, func(ctx context.Context, c *client.Client) ([]byte, error) {
			stream, err := c.Logs(ctx, namespace, driver, id, false, 50)
			if err != nil {
				return nil, err
			}
			reader, err := client.ReadStream(stream)
			if err != nil {
				return nil, err
			}
			defer reader.Close()
			return io.ReadAll(reader)
		})
		return testkit.Unless(strings.Contains(string(log), text), "the log of %s is %q: %v", id, log, err)
	})
}

// runsWith reports whether any process has a flag.
func (m *machine) runsWith(t *testing.T, flag string) bool {
	response, err := call(t, m, func(ctx context.Context, c *client.Client) (*machineapi.ProcessesResponse, error) {
		return c.Processes(ctx)
	})
	require.NoError(t, err)
	return slices.ContainsFunc(response.GetMessages()[0].GetProcesses(), func(process *machineapi.ProcessInfo) bool {
		return slices.Contains(strings.Fields(process.GetArgs()), flag)
	})
}

func (m *machine) isListed(t *testing.T, service string) bool {
	list, err := call(t, m, func(ctx context.Context, c *client.Client) ([]client.ServiceInfo, error) {
		return c.ServiceInfo(ctx, service)
	})
	require.NoError(t, err)
	return len(list) > 0
}

// etcdFiles returns the entries of etcd's data directory, with "." for the directory itself.
func (m *machine) etcdFiles(t *testing.T) ([]string, error) {
	return call(t, m, func(ctx context.Context, c *client.Client) (names []string, err error) {
		stream, err := c.LS(ctx, &machineapi.ListRequest{Root: constants.EtcdDataPath})
		for err == nil {
			var entry *machineapi.FileInfo
			if entry, err = stream.Recv(); err == nil {
				names = append(names, entry.GetRelativeName())
			}
		}
		if errors.Is(err, io.EOF) {
			return names, nil
		}
		return nil, err
	})
}
