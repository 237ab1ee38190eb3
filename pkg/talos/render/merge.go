package render

import (
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"
	configdocument "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	talosv1alpha1 "github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"

	"github.com/fieldplane/fieldplane/pkg/talos/kinds"
)

// merge applies a patch with the strategic merge of Talos's Go library, the machinery. That merge skips some deletions ("$patch: delete")
// without an error, so the user would believe that a setting is gone although it still applies. merge refuses them.
func merge(provider config.Provider, patch []byte, contract *config.VersionContract) (config.Provider, error) {
	loaded, err := loadPatch(patch)
	if err != nil {
		return nil, err
	}
	for _, document := range loaded.Documents() {
		if deletion, ok := document.(configloader.Selector); ok {
			if err := checkDeletion(provider, deletion); err != nil {
				return nil, err
			}
		}
	}
	apply := mergeLike114
	if contract.Greater(config.TalosVersion1_14) {
		apply = configpatcher.StrategicMerge
	}
	merged, err := apply(provider, loaded)
	if errors.Is(err, configloader.ErrLookupFailed) {
		return nil, fmt.Errorf("%w: $patch: delete names an unknown field, key or item. %w", err, errNewerTalos)
	}
	return merged, err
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
