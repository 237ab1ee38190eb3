package ownership

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Req: A-13
func TestWarningNamesFieldsOfTheManifest(t *testing.T) {
	patch := map[string]any{
		"allowedIdentities": []any{1}, "opcua": map[string]any{"trustedThumbprint": "ab"}, "install": map[string]any{"disk": "/dev/sda"},
	}
	managed := func(operation metav1.ManagedFieldsOperationType, spec string) *metav1.ObjectMeta {
		fields := metav1.NewFieldsV1(`{"f:spec":` + spec + `}`)
		entries := []metav1.ManagedFieldsEntry{{Operation: operation}, {Operation: operation, FieldsV1: fields}}
		return &metav1.ObjectMeta{ManagedFields: entries}
	}
	annotated := func(spec string) *metav1.ObjectMeta {
		return &metav1.ObjectMeta{Annotations: map[string]string{corev1.LastAppliedConfigAnnotation: `{"spec":` + spec + `}`}}
	}
	for name, test := range map[string]struct {
		object *metav1.ObjectMeta
		want   []string
	}{
		"server-side apply": {
			managed("Apply", `{"f:allowedIdentities":{},"f:opcua":{"f:trustedThumbprint":{}}}`),
			[]string{"spec.allowedIdentities", "spec.opcua.trustedThumbprint"},
		},
		"client-side apply":   {annotated(`{"opcua":{"trustedThumbprint":""}}`), []string{"spec.opcua.trustedThumbprint"}},
		"neighbouring fields": {managed("Apply", `{"f:opcua":{"f:endpoint":{}}}`), nil},
		"atomic struct":       {managed("Apply", `{"f:install":{}}`), []string{"spec.install"}},
		"empty struct":        {managed("Apply", `{"f:opcua":{}}`), nil},
		"earlier command":     {managed("Update", `{"f:allowedIdentities":{}}`), nil},
		"other types":         {annotated(`{"opcua":[1]}`), nil},
		"no JSON":             {annotated(`{`), nil},
	} {
		warning := strings.Join(Warnings(test.object, patch), "")
		assert.Equal(t, test.want, regexp.MustCompile(`spec(\.\w+)+`).FindAllString(warning, -1), name)
		assert.Equal(t, test.want == nil, warning == "", name)
	}
}

// Req: A-13
func TestRemovalAgreesWithFalseInTheManifest(t *testing.T) {
	for manifest, warns := range map[string]bool{`{"spec":{"paused":false}}`: false, `{"spec":{"paused":true}}`: true} {
		object := &metav1.ObjectMeta{Annotations: map[string]string{corev1.LastAppliedConfigAnnotation: manifest}}
		assert.Equal(t, warns, len(Warnings(object, map[string]any{"paused": nil})) > 0, manifest)
	}
}
