package feed

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// Req: U-02
func TestAllSitesAreFoundWithFewRequests(t *testing.T) {
	requests := 0
	largest := 0
	kindIn := func(namespaces ...string) Kind {
		return Kind{list: func(_ context.Context, options metav1.ListOptions) (runtime.Object, error) {
			selector, err := fields.ParseSelector(options.FieldSelector)
			if err != nil {
				return nil, err
			}
			list := &physical.UnitList{}
			for _, namespace := range namespaces {
				if selector.Matches(fields.Set{"metadata.namespace": namespace}) && len(list.Items) < int(options.Limit) {
					list.Items = append(list.Items, physical.Unit{ObjectMeta: metav1.ObjectMeta{Namespace: namespace}})
				}
			}
			requests = requests + 1
			largest = max(largest, len(list.Items))
			return list, nil
		}}
	}
	var large []string
	for range 5000 {
		large = append(large, "plant")
	}
	forbidden := Kind{list: func(context.Context, metav1.ListOptions) (runtime.Object, error) {
		return nil, apierrors.NewForbidden(schema.GroupResource{Resource: "units"}, "", nil)
	}}
	have, err := SiteNames(t.Context(),
		[]Kind{kindIn(append(large, "press")...), forbidden, kindIn("devices-only", "plant"), kindIn("machines-only")}, "selected")
	require.NoError(t, err)
	assert.Equal(t, "[devices-only machines-only plant press selected]", fmt.Sprint(have))
	assert.LessOrEqual(t, requests, 7)
	assert.LessOrEqual(t, largest, 1)
}
