package configcheck

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/effect"
	"github.com/fieldplane/fieldplane/pkg/talos/kinds"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/review"
)

// The patches do what public setups of Talos 1.14 do.
//
// Req: L-13
func TestTypicalPatchesOfTalos114(t *testing.T) {
	for _, tc := range []struct {
		name     string
		class    kinds.Class
		marks    string
		warnings int
		refusal  string
	}{
		{name: "host-tuning", class: kinds.NeedsReboot, marks: "File"},
		{name: "kubelet-and-cri", class: kinds.NeedsReboot, marks: "File"},
		{name: "control-plane", class: kinds.RestartsControlPlane, marks: "Access"},
		{name: "oidc-and-audit", class: kinds.RestartsControlPlane, marks: "Access"},
		{name: "own-network-plugin", class: kinds.NeedsReboot, marks: "Access", warnings: 3},
		{name: "manifests", refusal: "must not contain secrets"},
		{name: "no-workload-isolation", class: kinds.NeedsReboot, marks: "Access"},
		{name: "own-installer", class: kinds.Live, marks: "Image"},
		{name: "other-install-disk", refusal: "which the machine's spec.install decides"},
		{name: "other-identity", refusal: "DiscoveryIdentityConfig.clusterSecret"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			patch, err := os.ReadFile(filepath.Join("testdata", tc.name+".yaml"))
			require.NoError(t, err)
			before := runningControlPlane()
			after := render.Input{Cluster: before.Cluster, Machine: before.Machine.DeepCopy()}
			after.Machine.Spec.ConfigPatches = []v1alpha1.ConfigPatch{{Inline: string(patch)}}
			var warnings []string
			checker := checkerOf(before, func(text string) { warnings = append(warnings, text) })

			errs, err := checker.CheckMachine(before.Machine, after.Machine)

			require.NoError(t, err)
			if tc.refusal != "" {
				require.ErrorContains(t, errs.ToAggregate(), tc.refusal)
				return
			}
			require.Empty(t, errs)
			assert.Equal(t, tc.class, effectOf(t, before, after).Class)
			assert.ElementsMatch(t, strings.Fields(tc.marks), marksOf(after))
			assert.Len(t, warnings, tc.warnings)
		})
	}
}

func runningControlPlane() render.Input {
	return render.Input{
		Cluster: &v1alpha1.TalosCluster{
			ObjectMeta: metav1.ObjectMeta{Name: "plant"},
			Spec: v1alpha1.TalosClusterSpec{
				ControlPlaneEndpoint: "https://192.0.2.1:6443", VersionContract: "v1.14", KubernetesVersion: "v1.36.0",
			},
		},
		Machine: &v1alpha1.TalosMachine{
			ObjectMeta: metav1.ObjectMeta{Name: "a"},
			Spec: v1alpha1.TalosMachineSpec{
				Approved: new(true), Role: v1alpha1.RoleControlPlane, Install: &v1alpha1.MachineInstall{Disk: "/dev/sda"},
			},
			Status: v1alpha1.TalosMachineStatus{
				TalosVersion:  "v1.14.1",
				Configuration: &v1alpha1.MachineConfiguration{AppliedAt: new(metav1.Now())},
			},
		},
	}
}

func checkerOf(in render.Input, warn func(string)) Checker {
	return Checker{
		Cluster:          func(string) (*v1alpha1.TalosCluster, error) { return in.Cluster, nil },
		ApprovedMachines: func(*v1alpha1.TalosCluster) ([]*v1alpha1.TalosMachine, error) { return nil, nil },
		Secrets:          func(*v1alpha1.TalosCluster, ...*v1alpha1.TalosMachine) (render.SecretPatches, error) { return nil, nil },
		Warn:             warn,
	}
}

func effectOf(t *testing.T, before, after render.Input) effect.Effect {
	t.Helper()
	running, err := render.Preview(before)
	require.NoError(t, err)
	desired, err := render.Preview(after)
	require.NoError(t, err)
	result, err := effect.Of(running.Config, desired.Config, true)
	require.NoError(t, err)
	return result
}

func marksOf(in render.Input) (marks []string) {
	for _, s := range review.Of(in).Patches[0].Settings {
		if s.Mark != "" && !slices.Contains(marks, string(s.Mark)) {
			marks = append(marks, string(s.Mark))
		}
	}
	return marks
}

// Req: L-09
func TestPasswordOfAPodIsNotInline(t *testing.T) {
	for variable, isSecret := range map[string]bool{
		"{name: DB_PASSWORD, value: hunter2}": true, "{name: API_TOKEN, value: hunter2}": true,
		"{name: PLANT, value: hall-four}": false, "{name: DB_PASSWORD, value: $(OTHER)}": false,
	} {
		pod := "{spec: {containers: [{env: [{name: A, value: b}, " + variable + "]}]}}"
		for _, patch := range []string{
			"machine: {pods: [" + pod + "]}", "{apiVersion: v1alpha1, kind: KubeStaticPodConfig, name: a, pod: " + pod + "}",
		} {
			assert.Equal(t, isSecret, validateInline([]byte(patch)) != nil, patch)
		}
	}
}

// Req: L-09
func TestSecretsOfTalos115AreNotInline(t *testing.T) {
	const files = "InlineDataVolumeConfig, name: a, files: {a.mode: {contents: hunter2}}"
	for fields, isSecret := range map[string]bool{
		"EtcdCAConfig, issuingCA: {key: hunter2}":                                         true,
		"KubeAuthenticationWebhookConfig, kubeconfig: hunter2":                            true,
		"KubeAuthorizerConfig, name: a, kubeconfig: hunter2":                              true,
		"KubeCredentialProviderConfig, configFiles: [{name: a, content: hunter2}]":        true,
		"BGPInstanceConfig, name: a, neighbors: [{authPassword: hunter2}]":                true,
		"VirtualMachineConfig, name: a, guest: {cloudInit: {userData: hunter2}}":          true,
		"VirtualMachineConfig, name: a, guest: {cloudInit: {metaData: 'instance-id: a'}}": false,
		"KubeFlannelCNIConfig, kubeNetworkPoliciesArgs: [--token=hunter2]":                true,
		"KmsgLogConfig, name: a, extraTags: {token: hunter2}":                             true,
		files + ", secret: true":                                                          true,
		files + ", secret: yes":                                                           true,
		files + ", secret: false":                                                         false,
		files:                                                                             false,
	} {
		err := validateInline([]byte("{apiVersion: v1alpha1, kind: " + fields + "}"))
		if !isSecret {
			assert.NoError(t, err, fields)
		} else if assert.ErrorContains(t, err, "must not contain secrets", fields) {
			assert.NotContains(t, err.Error(), "hunter2")
		}
	}
}
