package talos

import (
	"testing"

	"github.com/stretchr/testify/assert"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/registry/rest"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

func TestUnknownNameSuggestsAFieldSelector(t *testing.T) {
	machines := reviewedStore{}.serve(t, "talosmachines").(rest.Getter)
	for name, selector := range map[string]string{"mixer-1": talos.MachineHostnameField, "SN-1": talos.MachineSerialField, uuid: ""} {
		_, err := machines.Get(as("ada", "get", ""), name, &metav1.GetOptions{})
		assert.True(t, apierrors.IsNotFound(err), "%s: %v", name, err)
		if selector == "" {
			assert.NotContains(t, err.Error(), "--field-selector")
		} else {
			assert.ErrorContains(t, err, "-n plant get tm --field-selector '"+selector+"="+name+"'")
		}
	}
}
