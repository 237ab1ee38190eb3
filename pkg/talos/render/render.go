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
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/encoder"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/internal/plainyaml"
	"github.com/fieldplane/fieldplane/pkg/talos/setting"
	"github.com/fieldplane/fieldplane/pkg/util/panics"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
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

// Render returns the machine's complete configuration in the form of Normalize. It contains the cluster's secrets, but the errors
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
	// steps[n] is the configuration after n patches, so steps[0] has no patches. The steps are stored as YAML, because even a clone of
	// the machinery's parsed configuration shares parts with the original, and the next merge would change them.
	steps [][]byte
}

// render applies the patches. Its errors contain no secrets.
func render(in Input, patches []Patch) (*rendering, error) {
	result, err := tryBuild(in, patches)
	if err == nil || errors.Is(err, ErrRoleNotSet) {
		return result, err
	}
	// The machinery's errors can quote any part of the configuration, including a value from a Secret. So build again without the patches
	// from Secrets. If that fails too, its error is safe to show. If it succeeds, a Secret is the cause, and the error only names the
	// Secrets.
	if names := secretNames(patches); len(names) > 0 && !errors.As(err, new(secretFreeError)) {
		if _, err = tryBuild(in, slices.DeleteFunc(slices.Clone(patches), Patch.fromSecret)); err == nil {
			err = fmt.Errorf("the configuration is not valid with the patch in Secret %s. Find the cause with talosctl validate",
				prose.Or(names))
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

// secretFreeError marks an error that quotes no value of a patch. Users may see it even if some patches come from Secrets.
type secretFreeError struct{ error }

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
		if provider, err = merge(generated, generatedPatch, contract); err != nil {
			return nil, err
		}
	}

	result := &rendering{patches: patches}
	if err := result.recordStep(provider); err != nil {
		return nil, err
	}
	// A conflict is a setting that is both in the main document and in the newer document that replaces it. A later patch can resolve a
	// conflict, so only the conflict after the last patch is an error.
	var conflict error
	conflictOrigins := map[string]string{}
	for _, patch := range patches {
		if provider, err = patch.applyTo(provider, in.Secrets, contract); err == nil {
			err = result.recordStep(provider)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", patch.Field, err)
		}
		conflict = trackConflicts(patch, provider, generated, conflictOrigins)
	}
	if err := result.checkPatchesAllowed(in, contract, generatedPatch); err != nil {
		return nil, err
	}
	if conflict != nil {
		return nil, conflict
	}
	if err := result.checkVolumes(); err != nil {
		return nil, err
	}
	if result.config, err = finalize(provider, in, contract); err != nil {
		return nil, err
	}
	return result, checkStarts(Summarize(result.config), in, contract)
}

// recordStep appends the current state of the configuration to the steps.
func (r *rendering) recordStep(provider config.Provider) error {
	text, err := encodeWithinLimits(provider)
	r.steps = append(r.steps, text)
	return err
}

// finalize adds the settings that depend on the result of the patches, validates the configuration, and encodes it.
func finalize(provider config.Provider, in Input, contract *config.VersionContract) ([]byte, error) {
	provider, err := registerTaints(provider, &in.Machine.Spec, contract)
	if err != nil {
		return nil, err
	}
	provider, err = normalize(provider)
	if err != nil {
		return nil, err
	}
	if contract.MultidocKubernetesConfigSupported() {
		// Set missing images again. Otherwise Talos would run its own default version of a component whose document a patch has deleted.
		setImages(provider, VersionsOf(in.Cluster), missingImages)
	}
	if err := validate(provider, talosOf(&in.Cluster.Spec, in.Machine)); err != nil {
		return nil, err
	}
	if err := cmp.Or(checkFiles(provider), checkKubePrism(provider)); err != nil {
		return nil, err
	}
	// A machine that already runs cannot change the keys of STATE.
	if isNew(in.Machine) && !in.Machine.Spec.Trust.HasMode(v1alpha1.TrustAdopt) {
		if err := checkStateKeys(provider); err != nil {
			return nil, err
		}
	}
	return encodeWithinLimits(provider)
}

// checkPatchesAllowed checks that the patches keep all values that come from the machine's spec and from the secrets bundle, and add no
// setting that is too new for the machine's Talos. generatedPatch has the settings from the spec. The error names the first wrong patch.
func (r *rendering) checkPatchesAllowed(in Input, contract *config.VersionContract, generatedPatch []byte) error {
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
		err = cmp.Or(err, r.checkProtectedStep(in, generated, settings, patches),
			checkKnown(settings, in, contract), checkFlagNames(settings))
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
			return secretFreeError{fmt.Errorf("%s: %w", patch.Field, err)}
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
		return nil, secretFreeError{fmt.Errorf("the result %w", err)}
	}
	return text, nil
}

// HashOf returns the hexadecimal SHA-256 of a configuration, which identifies it in the status.
func HashOf(config []byte) string {
	sum := sha256.Sum256(config)
	return hex.EncodeToString(sum[:])
}
