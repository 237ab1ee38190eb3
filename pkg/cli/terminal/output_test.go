package terminal

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

func TestDataIsExactAndHarmlessOnTerminals(t *testing.T) {
	units := []v1alpha1.Unit{{
		ObjectMeta: metav1.ObjectMeta{Generation: 123456789, ManagedFields: []metav1.ManagedFieldsEntry{{Manager: "kubectl"}}},
		Spec:       v1alpha1.UnitSpec{Description: "the first mixer\u009b"},
	}}
	for format, want := range map[string]string{
		"json": `"description": "the first mixer\u009b"`,
		"yaml": `description: "the first mixer\x9B"`,
		"jsonpath={.items[0].kind} {..generation} {..description}{.missing}": `Unit 123456789 the first mixer\u009b`,
	} {
		var output Output
		var out strings.Builder
		require.NoError(t, output.Set(format))
		require.NoError(t, output.Print(Folding(&out, func() int { return 10 }), List(units)))
		assert.Contains(t, out.String(), want)
		assert.NotContains(t, out.String(), "managedFields")
	}
}

func TestWrongFormatIsRefused(t *testing.T) {
	for _, format := range []string{"xml", "wide", "json=x", "jsonpath", "jsonpath={.items["} {
		assert.Error(t, new(Output).Set(format), format)
	}
}
