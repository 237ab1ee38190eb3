// Package review lists everything that a machine gets if it is approved (requirement I-13). It contains only pure functions.
package review

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/kinds"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
	"github.com/fieldplane/fieldplane/pkg/talos/setting"
	"github.com/fieldplane/fieldplane/pkg/talos/volumeplan"
)

// Of returns the review of a machine that has the values of its approval. The cluster and the bundle are nil if they are missing.
// Only the hash depends on the bundle. The review does not hide values that also occur in the bundle, because a user could then put a
// guess into a patch, and see from the hiding that it is right.
func Of(in render.Input) *v1alpha1.MachineReview {
	machine := in.Machine
	review := &v1alpha1.MachineReview{
		Hash:       hashOf(in),
		Identity:   *machine.Spec.Identity.DeepCopy(),
		Endpoint:   machine.Spec.Endpoint,
		ErasesDisk: erasesDisk(machine),
		Settings:   Settings(&machine.Spec),
		Warnings:   machineWarnings(machine),
		Blockers:   blockersOf(machine),
	}
	hardware := ptr.Deref(machine.Status.Hardware, v1alpha1.MachineHardware{})
	review.Warnings = append(review.Warnings, clusterWarnings(in.Cluster, machine)...)
	if getsFirstConfiguration(machine) {
		review.InstallDisk = installPlan(machine).Install.Disk()
		// Use the medium that the machine has booted last, not that of an earlier approval, because a new approval covers the last one.
		in = in.WithMedium(hardware.BootMedium)
	}
	review.BootMedium = render.MediumOf(in.Machine).DeepCopy()
	addConfiguration(review, in)
	if getsFirstConfiguration(machine) && in.Cluster != nil {
		checkInstaller(review, in)
	}
	if marks := marksOf(review.Patches); len(marks) > 0 {
		review.Warnings = append(review.Warnings, warning(v1alpha1.WarningMarkedSettings,
			"the patches can run code, give access or erase data. Read each setting with the mark %s", strings.Join(marks, ", ")))
	}
	makePrintable(review)
	return review
}

// Complete adds what depends on the stored machine to a review: the renewal, and the disks of new disk roles. machine has the requested
// values.
func Complete(review *v1alpha1.MachineReview, stored, machine *v1alpha1.TalosMachine) {
	review.Renewal = renewalOf(stored, machine)
	review.Warnings = append(roleWarnings(stored, machine, review.InstallDisk), review.Warnings...)
}

// addConfiguration adds the patches, and the values that come from the cluster.
func addConfiguration(review *v1alpha1.MachineReview, in render.Input) {
	var effects render.Effects
	cluster := &v1alpha1.TalosCluster{}
	if in.Cluster != nil {
		cluster = in.Cluster
		review.Settings = append(review.Settings, clusterSettings(&cluster.Spec)...)
		var err error
		if effects, err = render.EffectsOf(in); err != nil {
			review.Warnings = append(review.Warnings,
				warning(v1alpha1.ReasonRenderFailed, "the configuration cannot be rendered: %s", render.Explain(err)))
		}
		if getsFirstConfiguration(in.Machine) {
			checkVolumes(review, volumeplan.Change{Input: in, Wanted: effects.Config})
		}
	}
	review.Installer = effects.Installer
	review.ControlPlaneEndpoint = cluster.Spec.ControlPlaneEndpoint
	review.KubernetesVersion = cluster.Spec.KubernetesVersion

	for _, patch := range render.PatchesOf(cluster, in.Machine) {
		effect, rendered := effects.ByPatch[patch.Field]
		if !rendered {
			// The effect is unknown, so show the settings in the patch's text. Ignore the error: admission refuses unreadable patches.
			effect.Set, _ = setting.Locate([]byte(patch.Inline))
		}
		review.Patches = append(review.Patches,
			v1alpha1.ReviewedPatch{Source: patch.Field, SecretRef: patch.SecretRef.DeepCopy(), Settings: settingsOf(effect)})
		if ref := patch.SecretRef; ref != nil && in.Secrets[*ref].Problem != "" {
			review.Warnings = append(review.Warnings, warning(v1alpha1.ReasonRenderFailed, "%s: %s", patch.Field, in.Secrets[*ref].Problem))
		}
	}
}

func settingsOf(effect render.Effect) []v1alpha1.ReviewedSetting {
	var settings []v1alpha1.ReviewedSetting
	for _, s := range effect.Set {
		settings = append(settings, v1alpha1.ReviewedSetting{Path: s.Location, Value: s.Value, Mark: markOf(s.Setting)})
	}
	for _, s := range effect.Removed {
		settings = append(settings, v1alpha1.ReviewedSetting{Path: s.Location, Removed: true, Mark: markOf(s.Setting)})
	}
	return settings
}

// markOf returns the mark of a setting, or "".
func markOf(s setting.Setting) v1alpha1.ReviewMark {
	if mark := s.Field().Decisions().Mark; mark != kinds.NoMark {
		return v1alpha1.ReviewMark(mark)
	}
	return ""
}

// marksOf returns the marks that the patches have, sorted.
func marksOf(patches []v1alpha1.ReviewedPatch) []string {
	var marks []string
	for _, patch := range patches {
		for _, s := range patch.Settings {
			if s.Mark != "" {
				marks = append(marks, string(s.Mark))
			}
		}
	}
	slices.Sort(marks)
	return slices.Compact(marks)
}

func getsFirstConfiguration(machine *v1alpha1.TalosMachine) bool {
	return !machine.Spec.Trust.HasMode(v1alpha1.TrustAdopt) && !v1alpha1.KeepsConfiguration(machine)
}

// hashOf identifies all objects and Secrets on which a review depends. It leaves out the progress that controllers report, which changes
// while the approver reads. The text of a Secret enters only through the keyed SourceHash, so that no user can test guesses of it.
func hashOf(in render.Input) string {
	machine := in.Machine
	values := []any{machine.UID, machine.Spec, machine.Status.Hardware, getsFirstConfiguration(machine)}
	// Each installation and each lapse has its own time. So a hash that was used once does not begin another installation.
	values = append(values, ptr.Deref(machine.Status.Configuration, v1alpha1.MachineConfiguration{}).AppliedAt)
	if lapse := meta.FindStatusCondition(machine.Status.Conditions, v1alpha1.ConditionApprovalLapsed); lapse != nil {
		values = append(values, lapse.LastTransitionTime)
	}
	if in.Cluster != nil {
		values = append(values, in.Cluster.UID, scalar.Canonical(in.Cluster.Spec), render.SourceHash(in))
		for _, patch := range render.PatchesOf(in.Cluster, machine) {
			if ref := patch.SecretRef; ref != nil {
				values = append(values, in.Secrets[*ref].Version)
			}
		}
	}
	encoded, _ := json.Marshal(values) // It cannot fail for API types.
	sum := sha256.Sum256(encoded)
	return hex.EncodeToString(sum[:16])
}

// makePrintable escapes each free text of a review.
func makePrintable(review *v1alpha1.MachineReview) {
	replace := func(settings []v1alpha1.ReviewedSetting) {
		for i, s := range settings {
			settings[i].Path = strings.ReplaceAll(escape(s.Path), "\n", `\n`)
			settings[i].Value = escape(s.Value)
		}
	}
	review.Installer = escape(review.Installer)
	replace(review.Settings)
	for _, patch := range review.Patches {
		replace(patch.Settings)
	}
	for _, problems := range [][]v1alpha1.ReviewWarning{review.Warnings, review.Blockers} {
		for i, problem := range problems {
			problems[i].Message = escape(problem.Message)
		}
	}
}

// escape writes invisible characters as escape sequences, except for line feeds. They could hide text on a screen, or end a comment
// without a visible line break.
func escape(text string) string {
	var out strings.Builder
	for _, r := range text {
		blank := unicode.In(r, unicode.Other_Default_Ignorable_Code_Point, unicode.Variation_Selector)
		visible := unicode.IsPrint(r) && !blank
		if visible || r == '\n' {
			out.WriteRune(r)
		} else {
			out.WriteString(strings.Trim(strconv.QuoteRuneToASCII(r), "'"))
		}
	}
	return out.String()
}
