package app

import (
	"testing"
	"time"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/component-base/compatibility"
	logsapi "k8s.io/component-base/logs/api/v1"

	"github.com/fieldplane/fieldplane/pkg/apiserver"
)

// parse parses a command line like the server.
func parse(t testing.TB, components compatibility.ComponentGlobalsRegistry, args ...string) *Options {
	t.Helper()
	// Logging can be set up only once per process.
	logsapi.ReapplyHandling = logsapi.ReapplyHandlingIgnoreUnchanged
	options := NewOptions(components)
	flags := pflag.NewFlagSet("fieldplane-apiserver", pflag.ContinueOnError)
	for _, set := range options.Flags().FlagSets {
		flags.AddFlagSet(set)
	}
	require.NoError(t, flags.Parse(args))
	options.Complete()
	return options
}

// Req. The error names each wrong flag before the server starts.
func TestValidateNamesWrongFlags(t *testing.T) {
	t.Setenv("POD_NAMESPACE", "fieldplane-system")
	t.Setenv("POD_NAME", "replica-0")
	components, err := apiserver.NewComponentGlobals()
	require.NoError(t, err)
	for _, tc := range []struct {
		name string
		args []string
		// wrong are the flags that the error must name. It is empty if the options are valid.
		wrong []string
	}{
		{name: "defaults"},
		{name: "external etcd", args: []string{"--etcd-servers=https://192.0.2.1:2379", "--journal-url=postgres://db/journal"}},
		{name: "external etcd, no journal", args: []string{"--etcd-servers=https://192.0.2.1:2379"}, wrong: []string{"--journal-url"}},
		{
			name: "limits of the journal", args: []string{"--journal-max-age=0", "--journal-max-bytes=1"},
			wrong: []string{"--journal-max-age", "--journal-max-bytes"},
		},
		{
			name: "external etcd without a data directory",
			args: []string{"--etcd-servers=https://192.0.2.1:2379", "--data-dir=", "--embedded-etcd-quota-bytes=0",
				"--journal-url=/journal.db"},
		},
		{name: "JSON", args: []string{"--storage-media-type=application/json"}},
		{name: "data directory missing", args: []string{"--data-dir="}, wrong: []string{"--data-dir"}},
		{
			name:  "quota too small for a database",
			args:  []string{"--embedded-etcd-quota-bytes=1000"},
			wrong: []string{"--embedded-etcd-quota-bytes"},
		},
		{name: "namespace missing", args: []string{"--namespace="}, wrong: []string{"--namespace", "POD_NAMESPACE"}},
		{name: "invalid namespace", args: []string{"--namespace=Field Plane"}, wrong: []string{"--namespace", "Field Plane"}},
		{name: "Service missing", args: []string{"--service-name="}, wrong: []string{"--service-name"}},
		{name: "invalid ServiceAccount", args: []string{"--service-account=a:b"}, wrong: []string{"--service-account", "a:b"}},
		{name: "image missing", args: []string{"--io-probe-image="}, wrong: []string{"--io-probe-image"}},
		{
			name:  "replica without an identity",
			args:  []string{"--etcd-servers=https://192.0.2.1:2379", "--leader-election-identity=", "--journal-url=/journal.db"},
			wrong: []string{"--leader-election-identity"},
		},
		{name: "single server without an identity", args: []string{"--leader-election-identity="}},
		{
			name:  "unsupported media type",
			args:  []string{"--storage-media-type=application/yaml"},
			wrong: []string{"--storage-media-type", "application/yaml"},
		},
		{name: "invalid port", args: []string{"--secure-port=70000"}, wrong: []string{"--secure-port"}},
		{name: "negative duration", args: []string{"--shutdown-delay-duration=-1s"}, wrong: []string{"--shutdown-delay-duration"}},
		{
			name:  "Fieldplane's admission plugin disabled",
			args:  []string{"--disable-admission-plugins=MutatingAdmissionWebhook,MachineApproval"},
			wrong: []string{"disable-admission-plugins", "MachineApproval"},
		},
		{name: "Kubernetes' admission plugin disabled", args: []string{"--disable-admission-plugins=MutatingAdmissionWebhook"}},
		{
			name:  "several errors",
			args:  []string{"--data-dir=", "--namespace=", "--io-probe-image="},
			wrong: []string{"--data-dir", "--namespace", "--io-probe-image"},
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			err := parse(t, components, tc.args...).Validate()
			if err != nil {
				require.NotEmpty(t, tc.wrong, err)
			}
			for _, flag := range tc.wrong {
				assert.ErrorContains(t, err, flag)
			}
		})
	}
}

// Req
func TestDefaultOptions(t *testing.T) {
	t.Setenv("POD_NAMESPACE", "fieldplane-system")
	t.Setenv("POD_NAME", "replica-0")
	components, err := apiserver.NewComponentGlobals()
	require.NoError(t, err)
	options := parse(t, components, "--kubeconfig=/kube/config")
	assert.True(t, options.EmbeddedEtcd(), "the embedded etcd is not the default")
	assert.Equal(t, "/fieldplane", options.Recommended.Etcd.StorageConfig.Prefix)
	assert.Equal(t, "application/vnd.kubernetes.protobuf", options.Recommended.Etcd.DefaultStorageMediaType)
	assert.Equal(t, "fieldplane-system", options.Namespace, "want those of the pod")
	assert.Equal(t, "replica-0", options.Identity)
	// A pod has 60 s to stop, and informers of the host cluster never end their watches.
	assert.Equal(t, 10*time.Second, options.ServerRun.ShutdownWatchTerminationGracePeriod)
	assert.Equal(t, "/kube/config", options.Recommended.Authentication.RemoteKubeConfigFile)
	assert.Equal(t, "/kube/config", options.Recommended.Authorization.RemoteKubeConfigFile)
	options = parse(t, components, "--kubeconfig=/kube/config", "--authentication-kubeconfig=/other")
	assert.Equal(t, "/other", options.Recommended.Authentication.RemoteKubeConfigFile)
	assert.False(t, parse(t, components, "--etcd-servers=https://192.0.2.1:2379").EmbeddedEtcd(),
		"the embedded etcd is used, want --etcd-servers to replace it")
}

// The server calls Flags again for /flagz. This must not reset the options.
func TestFlagsDoesNotResetOptions(t *testing.T) {
	components, err := apiserver.NewComponentGlobals()
	require.NoError(t, err)
	options := parse(t, components, "--allow-loopback-machines", "--replace-installation=a,b", "--data-dir=/x")
	options.Flags()
	assert.True(t, options.LoopbackMachines)
	assert.Len(t, options.ReplaceInstallation, 2)
	assert.Equal(t, "/x", options.DataDir)
}
