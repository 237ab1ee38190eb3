package console

import (
	"context"
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

// siteNames returns the selected namespace and, if the user may list them, all others with objects of these kinds.
// Each request asks for one object outside of the known namespaces, so a large plant costs as much as a small one.
func siteNames(ctx context.Context, kinds []kind, selected string) ([]string, error) {
	known := map[string]bool{selected: true}
	for _, kind := range kinds {
		// Ask again until a request finds no new namespace.
		for before := 0; before != len(known); {
			before = len(known)
			var others []string
			for _, name := range slices.Sorted(maps.Keys(known)) {
				others = append(others, "metadata.namespace!="+name)
			}
			list, err := kind.list(ctx, metav1.ListOptions{Limit: 1, FieldSelector: strings.Join(others, ",")})
			if denied(err) {
				break
			}
			if err != nil {
				return nil, err
			}
			if err := meta.EachListItem(list, func(item runtime.Object) error {
				object, err := meta.Accessor(item)
				if err == nil {
					known[object.GetNamespace()] = true
				}
				return err
			}); err != nil {
				return nil, err
			}
		}
	}
	return slices.Sorted(maps.Keys(known)), nil
}
