package render

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/cel"
	"github.com/siderolabs/talos/pkg/machinery/config"
	configdocument "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	"github.com/siderolabs/talos/pkg/machinery/config/types/block"
	"github.com/siderolabs/talos/pkg/machinery/config/types/k8s"
	talosv1alpha1 "github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"

	"github.com/fieldplane/fieldplane/pkg/talos/kinds"
)

// Patches are applied with the strategic merge of Talos's Go library, the machinery. This file works around two faults of that merge:
//   - It erases the selectors and sizes that a patch does not repeat. A patch that only sets the maxSize of a volume would remove the
//     volume's disk selector.
//   - It skips some deletions ("$patch: delete") without an error, so the user believes that a setting is gone although it still applies.

// merge applies a patch to a configuration.
func merge(provider config.Provider, patch []byte) (config.Provider, error) {
	loaded, err := loadPatch(patch)
	if err != nil {
		return nil, err
	}
	if err := preparePatch(provider, loaded); err != nil {
		return nil, err
	}
	return configpatcher.StrategicMerge(provider, loaded)
}

// preparePatch checks the deletions of a patch, and copies into the patch the values that the merge would erase.
func preparePatch(provider config.Provider, loaded configpatcher.StrategicMergePatch) error {
	// current has the documents from which values are copied, by name. It starts as a copy of the configuration. A patch can have several
	// documents, and the loop updates current after each one, so that a value that the patch has deleted is not copied back later.
	current := map[string]configdocument.Document{}
	for _, document := range provider.Clone().Documents() {
		current[documentName(document)] = document
	}
	newFormat := provider.Has(k8s.KubeClusterConfig)
	for _, document := range loaded.Documents() {
		name := documentName(document)
		if deletion, ok := document.(configloader.Selector); ok {
			if err := checkDeletion(provider, deletion); err != nil {
				return err
			}
			// Apply the deletion to current too. If ApplyTo returns an error, copy nothing more from that document.
			if current[name] != nil && deletion.ApplyTo(current[name]) != nil {
				delete(current, name)
			}
			continue
		}
		// Correct the merge only in the format of Talos 1.14. In older formats, machines already run the uncorrected result, which must not
		// change. A volume that would lose its disk or its only size is corrected in all formats: no machine runs that invalid result.
		needsCorrection := newFormat || isVolumeWithoutDisk(document) || losesOnlySize(current[name], document)
		if current[name] != nil && needsCorrection {
			copySelectorsAndSizes(reflect.ValueOf(current[name]), reflect.ValueOf(document))
		}
		current[name] = document.Clone()
	}
	return nil
}

func isVolumeWithoutDisk(document configdocument.Document) bool {
	volume, ok := document.(*block.UserVolumeConfigV1Alpha1)
	if !ok {
		return false
	}
	return volume.VolumeType == nil && volume.ProvisioningSpec.IsZero()
}

// losesOnlySize reports whether a patch with only a selector would erase the minSize of a volume that has no maxSize.
func losesOnlySize(current, patch configdocument.Document) bool {
	type volume interface {
		Provisioning() configdocument.VolumeProvisioningConfig
	}
	before, wasVolume := current.(volume)
	after, isVolume := patch.(volume)
	if !wasVolume || !isVolume || patch.Kind() == block.VolumeConfigKind || !after.Provisioning().DiskSelector().IsPresent() {
		return false
	}
	hasMax := func(v volume) bool {
		return v.Provisioning().MaxSize().IsPresent() || v.Provisioning().RelativeMaxSize().IsPresent()
	}
	return before.Provisioning().MinSize().IsPresent() && !after.Provisioning().MinSize().IsPresent() && !hasMax(before) && !hasMax(after)
}

// copySelectorsAndSizes walks two documents of the same type. Wherever to, the document of a patch, lacks a CEL selector or a size, it gets
// the value of from, the existing document.
func copySelectorsAndSizes(from, to reflect.Value) {
	switch {
	case to.Type() == reflect.TypeFor[cel.Expression](), to.Type() == reflect.TypeFor[block.ByteSize]():
		if to.CanSet() && to.IsZero() {
			to.Set(from)
		}
	case to.Kind() == reflect.Pointer:
		if !to.IsNil() && !from.IsNil() {
			copySelectorsAndSizes(from.Elem(), to.Elem())
		}
	case to.Kind() == reflect.Struct:
		for i := range to.NumField() {
			copySelectorsAndSizes(from.Field(i), to.Field(i))
		}
	}
}

// checkDeletion refuses a deletion that would silently have no effect. Either its document does not exist, or it names a field of the
// main document although the setting is in a newer document, such as machine.kubelet.image instead of the image in KubeletConfig.
func checkDeletion(provider config.Provider, deletion configloader.Selector) error {
	name := documentName(deletion)
	if !slices.ContainsFunc(provider.Documents(), func(d configdocument.Document) bool { return documentName(d) == name }) {
		return fmt.Errorf("no such document: %s. Correct its kind and name, or remove $patch: delete", name)
	}
	// The remaining check concerns only the deletion of a field in the main document, which rawOf returns.
	located, ok := deletion.(interface{ PathAsString() string })
	if !ok || name != rawOf(provider).Kind() {
		return nil
	}
	// kinds.Of translates the path, so field.Kind is the newer document that replaces the field. Decisions().Since is the Talos version
	// that has introduced that document, but it is 0 while the field is marked as translated (Old). So clear that mark.
	const unnamed = ""
	field := kinds.Of(kinds.Main, unnamed, located.PathAsString())
	field.Old = false
	// Check only fields that a document of Talos 1.14 replaces. Running clusters with an older format may have deletions without effect,
	// and must keep rendering.
	if !provider.Has(field.Kind) || field.Decisions().Since <= config.TalosVersion1_13.Minor {
		return nil
	}
	// Try the deletion on a copy of the main document. If that changes nothing, the setting is in the newer document.
	after := rawOf(provider).DeepCopy()
	if deletion.ApplyTo(after) != nil || reflect.DeepEqual(after, rawOf(provider)) {
		return fmt.Errorf("the document %s replaces %s. Delete the setting there", field.Kind, located.PathAsString())
	}
	return nil
}

// documentName returns the kind of a document, and its name if it has one.
func documentName(document configdocument.Document) string {
	if named, ok := document.(configdocument.NamedDocument); ok {
		return document.Kind() + "/" + named.Name()
	}
	return document.Kind()
}

func rawOf(provider config.Provider) *talosv1alpha1.Config {
	if raw := provider.RawV1Alpha1(); raw != nil {
		return raw
	}
	return &talosv1alpha1.Config{} // A patch has deleted the main document.
}
