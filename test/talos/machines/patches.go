package machines

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	"github.com/stretchr/testify/require"
)

// Patches are what the machines need in their configuration, for example for a registry. Each may be empty.
type Patches struct {
	All, ControlPlane []byte
}

// List returns the patches of a control plane that are not empty.
func (p Patches) List() []string {
	return slices.DeleteFunc([]string{string(p.All), string(p.ControlPlane)}, func(patch string) bool { return patch == "" })
}

// Patches returns the patches for the format of a contract.
func (s *Settings) Patches(contract *config.VersionContract) Patches {
	if s.previousPatch != nil && !HasDocuments(contract) {
		return Patches{All: s.previousPatch}
	}
	return s.patches
}

// HasDocuments reports whether a contract has the format of Talos 1.14, in which documents configure Kubernetes.
func HasDocuments(contract *config.VersionContract) bool {
	return contract.Greater(config.TalosVersion1_13)
}

// EtcdFlag returns a patch that gives etcd a flag. Since the contract v1.15, a document configures etcd.
func EtcdFlag(contract *config.VersionContract, name, value string) string {
	args := fmt.Sprintf("extraArgs: {%s: %q}", name, value)
	if contract.EtcdMultidocConfig() {
		return Document("EtcdMemberConfig", args)
	}
	return "cluster: {etcd: {" + args + "}}"
}

// ManagesEtcd reports whether a release of Talos starts etcd only when it has a cluster, and restarts it when its flags change.
func ManagesEtcd(release *config.VersionContract) bool {
	return release.Greater(config.TalosVersion1_14)
}

// Document returns a patch with one document. Its fields are lines of YAML.
func Document(kind string, fields ...string) string {
	return "apiVersion: v1alpha1\nkind: " + kind + "\n" + strings.Join(fields, "\n") + "\n"
}

// Patched returns a configuration after patches.
func Patched(t *testing.T, base config.Provider, texts ...string) config.Provider {
	t.Helper()
	var patches []configpatcher.Patch
	for _, text := range texts {
		patch, err := configpatcher.LoadPatch([]byte(text))
		require.NoError(t, err)
		patches = append(patches, patch)
	}
	output, err := configpatcher.Apply(configpatcher.WithConfig(base.Clone()), patches)
	require.NoError(t, err)
	patched, err := output.Config()
	require.NoError(t, err)
	return patched
}
