package feed

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/siderolabs/gen/xslices"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

// SiteNames returns the selected namespace and, if the user may list them, all others with objects of these kinds.
// Each request asks for one object outside of the known namespaces, so a large plant costs as much as a small one.
func SiteNames(ctx context.Context, kinds []Kind, selected string) ([]string, error) {
	known := map[string]bool{selected: true}
	for _, kind := range kinds {
		for {
			before := len(known)
			err := addOtherNamespace(ctx, kind, known)
			if err != nil {
				return nil, err
			}
			if foundAll := len(known) == before; foundAll {
				break
			}
		}
	}
	return slices.Sorted(maps.Keys(known)), nil
}

// addOtherNamespace asks for one object outside of the known namespaces, and adds its namespace to known. It adds nothing if no such
// object exists, or if the user may not list the kind.
func addOtherNamespace(ctx context.Context, kind Kind, known map[string]bool) error {
	exclusions := xslices.Map(slices.Sorted(maps.Keys(known)), func(name string) string { return "metadata.namespace!=" + name })
	list, err := kind.list(ctx, metav1.ListOptions{Limit: 1, FieldSelector: strings.Join(exclusions, ",")})
	if Denied(err) {
		return nil
	}
	if err != nil {
		return err
	}
	return meta.EachListItem(list, func(item runtime.Object) error {
		object, err := meta.Accessor(item)
		if err == nil {
			known[object.GetNamespace()] = true
		}
		return err
	})
}
