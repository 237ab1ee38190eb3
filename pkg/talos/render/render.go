// Package render renders a machine's Talos configuration from its cluster, its approval and the cluster's secrets
// bundle. It contains only pure functions: the same input gives the same bytes.
//
// Talos's Go library, the machinery, generates the base. The version contract is the Talos version whose format and defaults it uses.
package render

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/encoder"
	"github.com/siderolabs/talos/pkg/machinery/config/generate"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/siderolabs/talos/pkg/machinery/config/machine"
	"github.com/siderolabs/talos/pkg/machinery/config/validation"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/internal/plainyaml"
	"github.com/fieldplane/fieldplane/pkg/talos/setting"
	"github.com/fieldplane/fieldplane/pkg/util/panics"
)

// ErrRoleNotSet means that the machine has no role. Talos itself would configure it as a worker.
var ErrRoleNotSet = errorf("machine role is not set")

// Input is the input of Render.
type Input struct {
	Cluster *v1alpha1.TalosCluster
	Machine *v1alpha1.TalosMachine
	// Bundle is the cluster's secrets bundle, from ParseBundle.
	Bundle *secrets.Bundle
	// Machines are the machines that Duplicate compares. Render does not use them.
	Machines []*v1alpha1.TalosMachine
	// Secrets has the patches that the cluster and the machine take from Secrets.
	Secrets SecretPatches
}

// Render returns the machine's complete configuration in the form of Normalise. It contains the cluster's secrets, but the errors
// do not.
func Render(in Input) ([]byte, error) {
	result, err := render(in, PatchesOf(in.Cluster, in.Machine))
	if err != nil {
		return nil, err
	}
	return result.config, nil
}

// rendering is a configuration with the patches and the steps that led to it.
type rendering struct {
	config  []byte
	patches []Patch
	// steps[i] is the configuration before patches[i], and steps[i+1] the one after it. They are texts, because a merge changes
	// parts that a provider shares with its clone.
	steps [][]byte
}

// render applies the patches. Its errors contain no secrets.
func render(in Input, patches []Patch) (*rendering, error) {
	result, err := tryBuild(in, patches)
	if err == nil || errors.Is(err, ErrRoleNotSet) {
		return result, err
	}
	// The machinery's errors can quote any part of the configuration. So an error is shown only if it also occurs without the Secrets.
	if names := secretNames(patches); len(names) > 0 && !errors.As(err, new(unquotedError)) {
		if _, err = tryBuild(in, slices.DeleteFunc(slices.Clone(patches), Patch.fromSecret)); err == nil {
			err = fmt.Errorf("the configuration is not valid with the patch in Secret %s. Find the cause with talosctl validate",
				strings.Join(names, " or "))
		}
	}
	return nil, errorf("%s", Redact(oneLine(err), in.Bundle))
}

// renderError is an error that this package returns.
type renderError struct{ cause error }

func (e *renderError) Error() string { return "render: " + e.cause.Error() }

func (e *renderError) Unwrap() error { return e.cause }

func errorf(format string, args ...any) error { return &renderError{fmt.Errorf(format, args...)} }

// Explain returns the text of an error of this package without the prefix "render: ". Other errors keep their text.
func Explain(err error) string {
	//nolint:errorlint // An error that wraps one of this package must keep its context.
	if failure, ok := err.(*renderError); ok {
		return failure.cause.Error()
	}
	return err.Error()
}

// unquotedError is an error that contains no value of a patch.
type unquotedError struct{ error }

// errUnsupportedValue names the values on which the machinery is known to panic.
var errUnsupportedValue = errors.New("a patch has a value that Talos cannot process. " +
	"Quote dates, and keys that are numbers or booleans. Write $patch: delete in place of null")

// tryBuild returns an error if the machinery panics.
func tryBuild(in Input, patches []Patch) (result *rendering, err error) {
	if panics.Try(func() { result, err = build(in, patches) }) != nil {
		return nil, errUnsupportedValue
	}
	return result, err
}

// build generates the base configuration, adds the settings of the machine's spec, applies the patches, and validates the result.
func build(in Input, patches []Patch) (*rendering, error) {
	machine := &in.Machine.Spec
	role, err := parseRole(machine.Role)
	if err != nil {
		return nil, err
	}
	contract, err := parseContract(in.Cluster.Spec.VersionContract)
	if err != nil {
		return nil, err
	}
	generated, err := generateConfig(in, contract, role)
	if err != nil {
		return nil, err
	}
	generatedPatch, err := machinePatch(machine, contract)
	if err != nil {
		return nil, err
	}
	provider := generated
	if generatedPatch != nil {
		if provider, err = merge(generated, generatedPatch); err != nil {
			return nil, err
		}
	}

	result := &rendering{patches: patches}
	record := func() error {
		text, err := encodeWithinLimits(provider)
		result.steps = append(result.steps, text)
		return err
	}
	if err := record(); err != nil {
		return nil, err
	}
	var conflict error
	origins := map[string]string{}
	for _, patch := range patches {
		if provider, err = patch.applyTo(provider, in.Secrets); err == nil {
			err = record()
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", patch.Field, err)
		}
		conflict = conflictAfter(patch, provider, generated, origins) // Only the last result counts: a later patch can end a conflict.
	}
	if err := result.checkDecisions(in, contract, generatedPatch); err != nil {
		return nil, err
	}
	if conflict != nil {
		return nil, conflict
	}
	if provider, err = registerTaints(provider, machine); err != nil {
		return nil, err
	}
	provider, err = normalise(provider)
	if err != nil {
		return nil, err
	}
	if contract.MultidocKubernetesConfigSupported() {
		// Set missing images again. Otherwise Talos would run its own default version of a component whose document a patch has deleted.
		setImages(provider, VersionsOf(in.Cluster), missingImages)
	}
	// Without WithLocal, the machinery would compare the Kubernetes version with its own Talos, not with that of the machine.
	if _, err := provider.ValidateAsClient(metalMode{}, validation.WithLocal()); err != nil {
		return nil, err
	}
	if err := checkFiles(provider); err != nil {
		return nil, err
	}
	if result.config, err = encodeWithinLimits(provider); err != nil {
		return nil, err
	}
	return result, checkStarts(Summarize(result.config), in, contract)
}

// checkDecisions checks that the result has all values that the approval and the bundle decide, and nothing that the machine's Talos
// does not know. Its error names the first patch that is wrong.
func (r *rendering) checkDecisions(in Input, contract *config.VersionContract, generatedPatch []byte) error {
	if len(r.patches) == 0 {
		return nil
	}
	approved, err := approvedIn(r.steps[0], generatedPatch)
	if err != nil {
		return err
	}
	generated, err := setting.Locate(r.steps[0])
	if err != nil {
		return err
	}
	// checkAfter checks the configuration as it is after the given number of patches.
	checkAfter := func(patches int) error {
		step := r.steps[patches]
		settings, err := setting.Locate(step)
		err = cmp.Or(err, r.checkProtectedStep(in, generated, settings, patches), checkKnown(settings, oldestTalos(in, contract)))
		// Skip the check of the kubelet for running machines with an older contract, because they may already have such settings.
		if contract.MultidocKubernetesConfigSupported() || isNew(in.Machine) {
			err = cmp.Or(err, checkKubelet(settings, &in.Machine.Spec))
		}
		if err != nil {
			return err
		}
		path, specField, err := approved.changed(step)
		if err == nil && path != "" {
			return fmt.Errorf("must not change %s, which the machine's %s decides", path, specField)
		}
		return err
	}
	// Only the final result must pass. If it does not, find the first patch to blame.
	if checkAfter(len(r.patches)) == nil {
		return nil
	}
	for i, patch := range r.patches {
		if err := checkAfter(i + 1); err != nil {
			return unquotedError{fmt.Errorf("%s: %w", patch.Field, err)}
		}
	}
	return nil
}

func encode(provider config.Provider) ([]byte, error) {
	text, err := provider.EncodeBytes(encoder.WithComments(encoder.CommentsDisabled))
	if err != nil {
		return nil, err
	}
	return withDoubleQuotes(text)
}

// encodeWithinLimits refuses a configuration that the server would not read from a machine. This also limits the cost of the next patch.
func encodeWithinLimits(provider config.Provider) ([]byte, error) {
	text, err := encode(provider)
	if err != nil {
		return nil, err
	}
	if err := plainyaml.CheckDocuments(text); err != nil {
		return nil, unquotedError{fmt.Errorf("the result %w", err)}
	}
	return text, nil
}

func parseRole(role v1alpha1.MachineRole) (machine.Type, error) {
	switch role {
	case "":
		return machine.TypeUnknown, ErrRoleNotSet
	case v1alpha1.RoleControlPlane:
		return machine.TypeControlPlane, nil
	case v1alpha1.RoleWorker:
		return machine.TypeWorker, nil
	default:
		// Refuse all other roles, although Talos would accept "init", "join" and "unknown".
		return machine.TypeUnknown, fmt.Errorf("machine role %q is neither %s nor %s", role, v1alpha1.RoleControlPlane, v1alpha1.RoleWorker)
	}
}

// isEndpoint reports whether a text has the form https://HOST[:PORT].
func isEndpoint(text string) bool {
	endpoint, err := url.Parse(text)
	if err != nil || endpoint.Scheme != "https" {
		return false
	}
	hasOtherParts := endpoint.User != nil || strings.Trim(endpoint.Path, "/") != ""
	return endpoint.Hostname() != "" && !hasOtherParts
}

func generateConfig(in Input, contract *config.VersionContract, role machine.Type) (config.Provider, error) {
	cluster := &in.Cluster.Spec
	// Without a bundle, the machinery would generate the secrets of a new cluster.
	if in.Bundle == nil {
		return nil, errors.New("no secrets bundle")
	}
	if !isEndpoint(cluster.ControlPlaneEndpoint) {
		return nil, fmt.Errorf("cluster spec.controlPlaneEndpoint %q: must be https://HOST[:PORT]", cluster.ControlPlaneEndpoint)
	}

	kubernetes := strings.TrimPrefix(cluster.KubernetesVersion, "v")
	if err := checkPairing(talosOf(cluster, in.Machine), cluster.KubernetesVersion); err != nil {
		return nil, err
	}

	input, err := generate.NewInput(in.Cluster.Name, cluster.ControlPlaneEndpoint, kubernetes,
		generate.WithVersionContract(contract),
		generate.WithSecretsBundle(in.Bundle),
		generate.WithInstallImage(InstallerOf(cluster, MediumOf(in.Machine))),
	)
	if err != nil {
		return nil, err
	}

	withoutInstall := patchesDecideInstall(&in.Machine.Spec)
	if contract.UnattendedInstallConfig() && !withoutInstall {
		// Set a placeholder, because the machinery generates UnattendedInstallConfig only with a disk. spec.install replaces it later.
		input.Options.InstallDisk = ExampleInstall().Disk
	}
	generated, err := input.Config(role)
	if err != nil {
		return nil, err
	}
	if withoutInstall {
		generated.RawV1Alpha1().MachineConfig.MachineInstall = nil
	}
	setImages(generated, VersionsOf(in.Cluster), allImages)
	keepAESCBC(generated, in.Bundle)
	return generated, nil
}

// metalMode is the runtime mode of machines that install Talos on a disk.
type metalMode struct{}

func (metalMode) String() string        { return "metal" }
func (metalMode) RequiresInstall() bool { return true }
func (metalMode) InContainer() bool     { return false }

// HashOf returns the hexadecimal SHA-256 of a configuration, which identifies it in the status.
func HashOf(config []byte) string {
	sum := sha256.Sum256(config)
	return hex.EncodeToString(sum[:])
}
