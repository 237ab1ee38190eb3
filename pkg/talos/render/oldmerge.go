package render

import (
	"reflect"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/cel"
	"github.com/siderolabs/talos/pkg/machinery/config"
	configdocument "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	"github.com/siderolabs/talos/pkg/machinery/config/types/block"
	"github.com/siderolabs/talos/pkg/machinery/config/types/container"
	"github.com/siderolabs/talos/pkg/machinery/config/types/k8s"
)

// mergeLike114 applies a patch for a contract before v1.15. Talos 1.15 has changed the merge, but machines run the earlier results:
//   - A percentage does not replace a size in bytes.
//   - The entrypoint and the arguments of a container are appended.
//   - In the formats before Talos 1.14, a patch erases the selectors and minimum sizes that it does not repeat. A volume keeps its disk and
//     its only size, because no machine runs that invalid result.
func mergeLike114(provider config.Provider, patch configpatcher.StrategicMergePatch) (config.Provider, error) {
	// current follows the documents through the patch, so that a value that the patch has deleted is not copied back.
	current := map[string]configdocument.Document{}
	for _, document := range provider.Clone().Documents() {
		current[documentName(document)] = document
	}
	oldFormat := !provider.Has(k8s.KubeClusterConfig)
	erasing := map[string]configdocument.Document{}
	for _, document := range patch.Documents() {
		name := documentName(document)
		before := current[name]
		if deletion, ok := document.(configloader.Selector); ok {
			if before != nil && deletion.ApplyTo(before) != nil {
				delete(current, name)
			}
			continue
		}
		if before != nil {
			keepSizesAndArguments(before, document)
			if oldFormat && !isVolumeWithoutDisk(document) && !losesOnlySize(before, document) {
				erasing[name] = document
			}
		}
		current[name] = document.Clone()
	}

	merged, err := configpatcher.StrategicMerge(provider, patch)
	if err != nil {
		return nil, err
	}
	for _, document := range merged.Documents() {
		if source := erasing[documentName(document)]; source != nil {
			eraseOmitted(source, document)
		}
	}
	return merged, nil
}

// keepSizesAndArguments copies into a document of a patch the existing values that it must not replace.
func keepSizesAndArguments(existing, patch configdocument.Document) {
	walkFields(reflect.ValueOf(existing), reflect.ValueOf(patch), func(from, to any) {
		switch to := to.(type) {
		case *block.Size:
			if size, _ := from.(*block.Size); size.ByteSize != nil && to.IsRelative() {
				*to = *size
			}
		case *container.ContainerConfigV1Alpha1:
			before, _ := from.(*container.ContainerConfigV1Alpha1)
			to.ContainerEntrypoint = slices.Concat(before.ContainerEntrypoint, to.ContainerEntrypoint)
			to.ContainerArgs = slices.Concat(before.ContainerArgs, to.ContainerArgs)
		}
	})
}

// eraseOmitted removes the CEL expressions and the sizes in bytes that a document of a patch lacks.
func eraseOmitted(patch, merged configdocument.Document) {
	walkFields(reflect.ValueOf(patch), reflect.ValueOf(merged), func(from, to any) {
		switch to.(type) {
		case *cel.Expression, *block.ByteSize:
			reflect.ValueOf(to).Elem().Set(reflect.ValueOf(from).Elem())
		}
	})
}

// walkFields walks two values of the same type, and calls visit with pointers to each struct that both have.
func walkFields(from, to reflect.Value, visit func(from, to any)) {
	switch {
	case to.Kind() == reflect.Pointer && !to.IsNil() && !from.IsNil():
		walkFields(from.Elem(), to.Elem(), visit)
	case to.Kind() == reflect.Struct && to.CanSet():
		visit(from.Addr().Interface(), to.Addr().Interface())
		for i := range to.NumField() {
			walkFields(from.Field(i), to.Field(i), visit)
		}
	}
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
