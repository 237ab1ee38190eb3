package machine

import (
	"context"
	"encoding/base64"
	"errors"
	"slices"
	"strings"
	"testing"

	cosiv1alpha1 "github.com/cosi-project/runtime/api/v1alpha1"
	"github.com/siderolabs/talos/pkg/machinery/api/common"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	configpb "github.com/siderolabs/talos/pkg/machinery/api/resource/config"
	"github.com/siderolabs/talos/pkg/machinery/nethelpers"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
	"github.com/siderolabs/talos/pkg/machinery/resources/hardware"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/fieldplane/fieldplane/pkg/talos/maintenance"
	"github.com/fieldplane/fieldplane/pkg/talos/nodeerror"
)

// Req: T-18, T-18a
func TestIdentityAndStatus(t *testing.T) {
	bundle := theCluster()
	n := newNode(t, bundle)
	client := n.session(t, Access{Bundle: bundle, Role: RoleReader})
	// There are no data at the beginning of the boot.
	hw, err := client.Identity(t.Context())
	assert.Equal(t, nodeerror.IdentityAbsent, nodeerror.ClassOf(err), "no SMBIOS: %v", hw)

	have, err := client.Status(t.Context())
	require.NoError(t, err, "no status")
	assert.Equal(t, Status{}, have, "no status")
	system := hardware.NewSystemInformation(hardware.SystemInformationID)
	system.TypedSpec().UUID = "4c4c4544-0042-3510-8054-b4c04f564433"
	system.TypedSpec().SerialNumber = "B5TV\x1bD3"
	link := network.NewLinkStatus(network.NamespaceName, "eno1")
	link.TypedSpec().Type = nethelpers.LinkEther
	link.TypedSpec().PermanentAddr = nethelpers.HardwareAddr{0xb4, 0x45, 0x06, 0xaa, 0, 2}
	disk := block.NewDisk(block.NamespaceName, "sda")
	disk.TypedSpec().DevPath = "/dev/sda"
	disk.TypedSpec().Serial = "S1"
	machineStatus := runtime.NewMachineStatus()
	machineStatus.TypedSpec().Stage = runtime.MachineStageBooting
	machineStatus.TypedSpec().Status.UnmetConditions = slices.Repeat(
		[]runtime.UnmetCondition{{Name: "services", Reason: "etcd not\u202e running"}}, 20)
	version := runtime.NewVersion()
	version.TypedSpec().Version = "v1.13.9"
	hostname := network.NewHostnameStatus(network.NamespaceName, network.HostnameID)
	hostname.TypedSpec().Hostname = "cp-1"
	n.put(t, system, link, disk, machineStatus, version, hostname)
	hw, err = client.Identity(t.Context())
	require.NoError(t, err)

	want := maintenance.Hardware{
		UUID: "4c4c4544-0042-3510-8054-b4c04f564433", Serial: "B5TVD3",
		Links: []maintenance.Link{{Name: "eno1", Physical: true, PermanentAddr: "b4:45:06:aa:00:02"}},
		Disks: []maintenance.Disk{{DevPath: "/dev/sda", Serial: "S1"}},
		Stage: "booting", TalosVersion: "v1.13.9",
	}
	assert.Equal(t, "S1", hw.DiskSpecs["/dev/sda"].GetSerial())
	hw.DiskSpecs = nil
	assert.Equal(t, want, hw)

	have, err = client.Status(t.Context())
	require.NoError(t, err)
	assert.Equal(t,
		Status{
			Stage: "booting", Unmet: slices.Repeat([]string{"services: etcd not running"}, 16), TalosVersion: "v1.13.9", Hostname: "cp-1",
		}, have)
}

// Req: T-15, T-18a
func TestConfigurationIsNormalized(t *testing.T) {
	bundle := theCluster()
	n := newNode(t, bundle)
	client := n.session(t, Access{Bundle: bundle, Role: RoleAdmin})
	_, err := client.Configuration(t.Context())
	assert.Equal(t, nodeerror.NodeError, nodeerror.ClassOf(err), "a node without a configuration")
	config := rendered(t, bundle)
	n.runs(t, append([]byte("# a comment that the node keeps\n"), config...))
	have, err := client.Configuration(t.Context())
	require.NoError(t, err)

	assert.Equal(t, config, have, "the configuration differs from the rendered one")
	// Talos reports no configuration for the next boot until it gets a change.
	have, err = client.NextConfiguration(t.Context())
	require.NoError(t, err)
	assert.Nil(t, have)

	for _, tc := range []struct{ name, text, want string }{
		// The decoder's error quotes a part of the unreadable text.
		{"invalid configuration", "machine: " + bundle.TrustdInfo.Token + "\n", "the configuration is not readable"},
		{"invalid YAML", "{" + bundle.TrustdInfo.Token, "the configuration must be YAML"},
		// Reading 4000 duplicate keys would take the Talos library 20 s and some gigabytes.
		{"duplicate keys", "machine:\n  sysctls:\n" + strings.Repeat("    k: v\n", 1000),
			"the configuration must not have duplicate keys in a mapping, but has one in line 4"},
	} {
		n.tamper = func(answer any) {
			if got, ok := answer.(*cosiv1alpha1.GetResponse); ok {
				spec, err := proto.Marshal(&configpb.MachineConfigSpec{YamlMarshalled: []byte(tc.text)})
				if err != nil {
					panic(err)
				}
				got.Resource.Spec.ProtoSpec = spec
			}
		}

		_, err = client.Configuration(t.Context())
		require.EqualError(t, err, "read configuration 192.0.2.1: NodeError: "+tc.want, tc.name)
		assert.NoError(t, errors.Unwrap(err), tc.name)
	}
}

// Req: T-18a
func TestApplySendsMode(t *testing.T) {
	bundle := theCluster()
	n := newNode(t, bundle)
	client := n.session(t, Access{Bundle: bundle, Role: RoleAdmin})
	config := rendered(t, bundle)
	for _, tc := range []struct {
		mode   Mode
		dryRun bool
		asked  machineapi.ApplyConfigurationRequest_Mode
		answer machineapi.ApplyConfigurationRequest_Mode
		want   Mode
	}{
		{ModeAuto, true, machineapi.ApplyConfigurationRequest_AUTO, machineapi.ApplyConfigurationRequest_REBOOT, ModeReboot},
		{ModeAuto, true, machineapi.ApplyConfigurationRequest_AUTO, machineapi.ApplyConfigurationRequest_NO_REBOOT, ModeNoReboot},
		{ModeNoReboot, false, machineapi.ApplyConfigurationRequest_NO_REBOOT, machineapi.ApplyConfigurationRequest_NO_REBOOT, ModeNoReboot},
		{ModeStaged, false, machineapi.ApplyConfigurationRequest_STAGED, machineapi.ApplyConfigurationRequest_STAGED, ModeStaged},
	} {
		n.apply = func(req *machineapi.ApplyConfigurationRequest) (*machineapi.ApplyConfigurationResponse, error) {
			assert.Equal(t, tc.asked, req.GetMode(), tc.mode)
			assert.Equal(t, tc.dryRun, req.GetDryRun(), tc.mode)
			assert.Equal(t, config, req.GetData(), tc.mode)
			return &machineapi.ApplyConfigurationResponse{Messages: []*machineapi.ApplyConfiguration{{
				Mode:        tc.answer,
				Warnings:    []string{"the token " + bundle.TrustdInfo.Token + " is old\ndiff: - password: hall-four"},
				ModeDetails: "Config diff:\n\n+ token: " + bundle.TrustdInfo.Token,
			}}}, nil
		}

		have, err := client.Apply(t.Context(), config, tc.mode, tc.dryRun)
		require.NoError(t, err, tc.mode)
		assert.Equal(t, maintenance.ApplyResult{Mode: string(tc.want), Warnings: []string{"the token *** is old"}}, have, tc.mode)
	}
	n.apply = func(*machineapi.ApplyConfigurationRequest) (*machineapi.ApplyConfigurationResponse, error) {
		t.Error("the node was asked for a reboot")
		return &machineapi.ApplyConfigurationResponse{}, nil
	}
	_, err := client.Apply(t.Context(), config, ModeReboot, false)
	assert.Equal(t, nodeerror.Rejected, nodeerror.ClassOf(err), "mode REBOOT")
}

// Req: T-15, T-18a
func TestFailedChangesAreClassified(t *testing.T) {
	bundle := theCluster()
	old := otherCluster()
	n := newNode(t, bundle)
	client := n.session(t, Access{Bundle: bundle, Role: RoleAdmin})
	config := rendered(t, bundle)
	// The node has other secrets, and its error quotes both configurations.
	n.runs(t, rendered(t, old))
	remark := strings.Join([]string{
		"bad value " + bundle.TrustdInfo.Token, "where " + old.TrustdInfo.Token + " was",
		base64.StdEncoding.EncodeToString(old.Certs.OS.Key), "diff:", "-    password: hunter2",
	}, "\n")
	for code, want := range map[codes.Code]struct{ try, apply, bootstrap, reboot nodeerror.Class }{
		codes.InvalidArgument:    {nodeerror.Rejected, nodeerror.Rejected, nodeerror.Rejected, nodeerror.Rejected},
		codes.Unimplemented:      {nodeerror.Rejected, nodeerror.Rejected, nodeerror.Rejected, nodeerror.Rejected},
		codes.PermissionDenied:   {nodeerror.Denied, nodeerror.Denied, nodeerror.Denied, nodeerror.Denied},
		codes.Unauthenticated:    {nodeerror.Denied, nodeerror.Denied, nodeerror.Denied, nodeerror.Denied},
		codes.FailedPrecondition: {nodeerror.Busy, nodeerror.Busy, nodeerror.Busy, nodeerror.Busy},
		codes.AlreadyExists:      {nodeerror.NodeError, nodeerror.NodeError, nodeerror.AlreadyBootstrapped, nodeerror.NodeError},
		// The connection is intact, so the dry run has a result. The result of the other operations is unknown.
		codes.Unavailable:      {nodeerror.NodeError, nodeerror.OutcomeUnknown, nodeerror.OutcomeUnknown, nodeerror.OutcomeUnknown},
		codes.DeadlineExceeded: {nodeerror.Unreachable, nodeerror.OutcomeUnknown, nodeerror.OutcomeUnknown, nodeerror.OutcomeUnknown},
		codes.Internal:         {nodeerror.NodeError, nodeerror.NodeError, nodeerror.NodeError, nodeerror.NodeError},
		// Talos up to 1.12: "failed to parse config"
		codes.Unknown: {nodeerror.Rejected, nodeerror.NodeError, nodeerror.NodeError, nodeerror.NodeError},
	} {
		answer := status.Error(code, remark)
		n.apply = func(*machineapi.ApplyConfigurationRequest) (*machineapi.ApplyConfigurationResponse, error) {
			return nil, answer
		}
		n.change = func() error { return answer }
		_, tryErr := client.Apply(t.Context(), config, ModeAuto, true)
		_, applyErr := client.Apply(t.Context(), config, ModeNoReboot, false)
		for _, op := range []struct {
			op   Op
			err  error
			want nodeerror.Class
		}{
			{OpTry, tryErr, want.try},
			{OpApply, applyErr, want.apply},
			{OpBootstrap, client.Bootstrap(t.Context()), want.bootstrap},
			{OpReboot, client.Reboot(t.Context()), want.reboot},
		} {
			assert.Equal(t, op.want, nodeerror.ClassOf(op.err), "%s, %s: %v", op.op, code, op.err)
			assert.ErrorContains(t, op.err, string(op.op), "%s, %s", op.op, code)
			assert.ErrorContains(t, op.err, address, "%s, %s", op.op, code)
			for err := op.err; err != nil; err = errors.Unwrap(err) {
				noSecrets(t, err.Error(), bundle)
				noSecrets(t, err.Error(), old)
			}
			if op.op == OpTry || op.op == OpApply {
				assert.NotContains(t, op.err.Error(), "hunter2", "%s, %s: the difference is in %v", op.op, code, op.err)
			}
		}
	}

	n.change = func() error { return nil }
	assert.NoError(t, errors.Join(client.Bootstrap(t.Context()), client.Reboot(t.Context())), "a change that the node accepts")
}

// Req: T-15
func TestRefusalOmitsDifference(t *testing.T) {
	bundle := theCluster()
	n := newNode(t, bundle)
	client := n.session(t, Access{Bundle: bundle, Role: RoleAdmin})
	config := rendered(t, bundle)
	n.apply = func(*machineapi.ApplyConfigurationRequest) (*machineapi.ApplyConfigurationResponse, error) {
		return nil, status.Error(codes.InvalidArgument,
			"this config change can't be applied in immediate mode\ndiff: -a: hunter2\n+a: hunter3")
	}

	// Without the running configuration, the client does not know the secrets in the node's message.
	_, err := client.Apply(t.Context(), config, ModeNoReboot, false)
	assert.Equal(t, "apply configuration 192.0.2.1: Rejected: InvalidArgument", err.Error())
	n.runs(t, append(config,
		"---\napiVersion: v1alpha1\nkind: RegistryAuthConfig\nname: registry.example\nusername: plant\npassword: hall-four\n"...))
	_, err = client.Apply(t.Context(), config, ModeNoReboot, false)
	have := err.Error()
	want := "apply configuration 192.0.2.1: Rejected: InvalidArgument: this config change can't be applied in immediate mode"
	assert.Equal(t, want, have)

	// A secret of the replaced configuration that does not look like a secret.
	n.apply = func(*machineapi.ApplyConfigurationRequest) (*machineapi.ApplyConfigurationResponse, error) {
		return nil, status.Error(codes.InvalidArgument, "the password was hall-four")
	}
	_, err = client.Apply(t.Context(), config, ModeNoReboot, false)
	assert.Equal(t, "apply configuration 192.0.2.1: Rejected: InvalidArgument: the password was ***", err.Error())
}

// Req: T-18a
func TestEtcdMembersDistinguishesMissingFromUnresponsiveEtcd(t *testing.T) {
	bundle := theCluster()
	type (
		send  = func(*machineapi.FileInfo)
		list  = func(send) error
		names = []string
	)
	entries := func(relative ...string) list {
		return func(send send) error {
			for _, name := range relative {
				send(&machineapi.FileInfo{Name: "/var/lib/etcd/" + name, RelativeName: name})
			}
			return nil
		}
	}

	members := func(
		hostnames ...string,
	) func(context.Context, *machineapi.EtcdMemberListRequest) (*machineapi.EtcdMemberListResponse, error) {
		return func(_ context.Context, req *machineapi.EtcdMemberListRequest) (*machineapi.EtcdMemberListResponse, error) {
			if !req.GetQueryLocal() {
				return nil, errors.New("any node might respond")
			}
			answer := &machineapi.EtcdMembers{}
			for i, hostname := range hostnames {
				answer.Members = append(answer.Members, &machineapi.EtcdMember{Id: uint64(i + 1), Hostname: hostname, IsLearner: i == 1})
			}
			return &machineapi.EtcdMemberListResponse{Messages: []*machineapi.EtcdMembers{answer}}, nil
		}
	}

	fails := func(code codes.Code) func(context.Context, *machineapi.EtcdMemberListRequest) (*machineapi.EtcdMemberListResponse, error) {
		return func(context.Context, *machineapi.EtcdMemberListRequest) (*machineapi.EtcdMemberListResponse, error) {
			return nil, status.Error(code, "etcdserver: no leader")
		}
	}
	for _, tc := range []struct {
		name    string
		list    list
		members func(context.Context, *machineapi.EtcdMemberListRequest) (*machineapi.EtcdMemberListResponse, error)
		want    nodeerror.Class
		hosts   names
	}{
		{name: "empty data directory", list: entries("."), want: nodeerror.NotBootstrapped},
		{name: "data directory missing", list: func(send) error {
			return errors.New("lstat /var/lib/etcd: no such file or directory")
		}, want: nodeerror.NodeError},
		{name: "empty list", list: entries(), want: nodeerror.NodeError},
		{name: "unreadable data directory", list: func(send send) error {
			send(&machineapi.FileInfo{RelativeName: ".", Error: "permission denied"})
			return nil
		}, want: nodeerror.NodeError},
		{name: "error instead of a list", list: func(send send) error {
			send(&machineapi.FileInfo{Metadata: &common.Metadata{Error: "machined is away"}})
			return nil
		}, want: nodeerror.NodeError},
		{name: "data and members", list: entries(".", "member"), members: members("cp-1", "cp-2\x1b"), hosts: names{"cp-1", "cp-2"}},
		{name: "data without an entry for the directory", list: entries("member"), members: members("cp-1"), hosts: names{"cp-1"}},
		{name: "data, no leader", list: entries(".", "member"), members: fails(codes.Unavailable), want: nodeerror.NodeError},
		{name: "data, timeout", list: entries(".", "member"), members: fails(codes.DeadlineExceeded), want: nodeerror.NodeError},
		{name: "data, no members", list: entries(".", "member"), members: members(), want: nodeerror.NodeError},
		{name: "data, no permission", list: entries(".", "member"), members: fails(codes.PermissionDenied), want: nodeerror.Denied},
		{name: "worker", list: entries(".", "member"), members: fails(codes.Unimplemented), want: nodeerror.Rejected},
	} {
		t.Run(tc.name, func(t *testing.T) {
			n := newNode(t, bundle)
			n.list = tc.list
			n.members = tc.members
			have, err := n.session(t, Access{Bundle: bundle, Role: RoleReader}).EtcdMembers(t.Context())
			require.Equal(t, tc.want, nodeerror.ClassOf(err))
			require.Equal(t, tc.want == "", err == nil)
			var hosts names
			for i, member := range have {
				hosts = append(hosts, member.Hostname)
				assert.Equal(t, uint64(i+1), member.ID)
				assert.Equal(t, i == 1, member.Learner)
			}
			assert.Equal(t, tc.hosts, hosts)
		})
	}
}

// Req: T-18, T-18a
func TestSessionNeverReconnects(t *testing.T) {
	bundle := theCluster()
	for _, tc := range []struct {
		op   Op
		call func(context.Context, Client) error
		want nodeerror.Class
	}{
		{OpTry, func(ctx context.Context, c Client) error {
			_, err := c.Apply(ctx, []byte("machine: {}"), ModeAuto, true)
			return err
		}, nodeerror.Unreachable},
		{OpApply, func(ctx context.Context, c Client) error {
			_, err := c.Apply(ctx, []byte("machine: {}"), ModeNoReboot, false)
			return err
		}, nodeerror.OutcomeUnknown},
		{OpBootstrap, func(ctx context.Context, c Client) error { return c.Bootstrap(ctx) }, nodeerror.OutcomeUnknown},
		{OpReboot, func(ctx context.Context, c Client) error { return c.Reboot(ctx) }, nodeerror.OutcomeUnknown},
	} {
		n := newNode(t, bundle)
		n.apply = func(*machineapi.ApplyConfigurationRequest) (*machineapi.ApplyConfigurationResponse, error) {
			n.cut()
			return &machineapi.ApplyConfigurationResponse{}, nil
		}
		n.change = func() error {
			n.cut()
			return nil
		}

		client := n.session(t, Access{Bundle: bundle, Role: RoleAdmin})
		err := tc.call(t.Context(), client)
		assert.Equal(t, tc.want, nodeerror.ClassOf(err), tc.op)
		_, err = client.Status(t.Context())
		assert.Equal(t, nodeerror.Unreachable, nodeerror.ClassOf(err), "after %s", tc.op)
		assert.Len(t, n.connections, 1, tc.op)
	}
}

func TestCallEndsWithContext(t *testing.T) {
	bundle := theCluster()
	n := newNode(t, bundle)
	release := make(chan struct{})
	ctx, cancel := context.WithCancel(t.Context())
	n.change = func() error {
		cancel()
		<-release
		return nil
	}
	defer close(release)
	client := n.session(t, Access{Bundle: bundle, Role: RoleAdmin})
	err := client.Reboot(ctx)
	assert.Equal(t, nodeerror.OutcomeUnknown, nodeerror.ClassOf(err))
	assert.ErrorIs(t, err, context.Canceled)
	_, err = client.Status(ctx)
	assert.Equal(t, nodeerror.Unreachable, nodeerror.ClassOf(err))
	assert.ErrorIs(t, err, context.Canceled)
}

// Req: L-13
func TestConfigurationReportsSharedAnchors(t *testing.T) {
	bundle := theCluster()
	n := newNode(t, bundle)
	config := rendered(t, bundle)
	n.runs(t, config)
	client := n.session(t, Access{Bundle: bundle, Role: RoleAdmin})
	const service = "\n---\n{apiVersion: v1alpha1, kind: ExtensionServiceConfig, "
	for documents, shares := range map[string]bool{
		service + "name: a, environment: [&e A=1, *e]}":                                       false,
		service + "name: a, environment: [&e A=1]}" + service + "name: b, environment: [*e]}": true,
	} {
		spec, err := proto.Marshal(&configpb.MachineConfigSpec{YamlMarshalled: []byte(string(config) + documents)})
		require.NoError(t, err)
		n.tamper = func(answer any) {
			if got, ok := answer.(*cosiv1alpha1.GetResponse); ok {
				got.Resource.Spec.ProtoSpec = spec
			}
		}
		have, err := client.Configuration(t.Context())
		require.NoError(t, err)
		assert.Equal(t, shares, strings.HasPrefix(string(have), SharedAnchorsComment), documents)
	}
}
