package machineapproval

import (
	"encoding/json"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

var (
	recordedFields = []string{
		"spec.install.disk", "spec.install.wipe", "spec.paused", "spec.role",
		"metadata.finalizers", "metadata.labels.a", "metadata.labels.b",
	}
	// writers has the managers, and "" for the annotation.
	writers = []string{"", "gitops", "kubectl"}
)

func pathOf(writer, field string) []string {
	if writer != "" {
		field = fieldPrefix + strings.ReplaceAll(field, ".", "."+fieldPrefix)
	}
	return strings.Split(field, ".")
}

// generateRecords returns an object in which each writer has a record of some fields, or no record.
func generateRecords(t *testing.T, random *rand.Rand) *metav1.ObjectMeta {
	object := &metav1.ObjectMeta{}
	for _, writer := range writers {
		record := map[string]any{}
		for _, field := range recordedFields {
			if random.IntN(2) == 0 {
				require.NoError(t, unstructured.SetNestedMap(record, map[string]any{}, pathOf(writer, field)...))
			}
		}
		text, err := json.Marshal(record)
		require.NoError(t, err)
		switch {
		case random.IntN(4) == 0:
		case writer == "":
			object.Annotations = map[string]string{lastApplied: string(text)}
		default:
			entry := metav1.ManagedFieldsEntry{Manager: writer, FieldsV1: metav1.NewFieldsV1(string(text))}
			object.ManagedFields = append(object.ManagedFields, entry)
		}
	}
	return object
}

func hasRecord(object *metav1.ObjectMeta, writer, field string) bool {
	text := ""
	if writer == "" {
		text = object.Annotations[lastApplied]
	} else if i := indexOfEntry(object.ManagedFields, metav1.ManagedFieldsEntry{Manager: writer}); i >= 0 {
		text = fieldsOf(object.ManagedFields[i])
	}
	_, found, _ := unstructured.NestedFieldNoCopy(decodeRecord(text), pathOf(writer, field)...)
	return found
}

// Req: I-13, T-13
func TestOnlyRecordsOfOpenFieldsChange(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		stored := generateRecords(t, random)
		sent := generateRecords(t, random)
		open := [][]string{nil, {"spec.role"}}[random.IntN(2)]
		original := stored.DeepCopy()
		result := sent.DeepCopy()
		keepApplyRecords(stored, result, open)
		require.Equal(t, original, stored)

		differs := false
		for _, writer := range writers {
			for _, field := range recordedFields {
				isLabel := strings.HasPrefix(field, "metadata.labels.")
				before := hasRecord(stored, writer, field)
				after := hasRecord(sent, writer, field)
				differs = differs || (!isLabel && before != after)
				withoutAnnotation := writer == "" && sent.Annotations == nil
				switch {
				case !isLabel && !slices.Contains(open, field):
					require.Equal(t, before, hasRecord(result, writer, field), "%q, %s: %v to %v", writer, field, stored, sent)
				case !withoutAnnotation:
					require.Equal(t, after, hasRecord(result, writer, field), "%q, %s: %v to %v", writer, field, stored, sent)
				}
			}
		}
		require.Equal(t, differs, changesApplyRecords(stored, sent), "%v to %v", stored, sent)
	}
}

// Req: I-13
func TestUnreadableAnnotationIsReplacedByStoredOne(t *testing.T) {
	stored := &metav1.ObjectMeta{Annotations: map[string]string{lastApplied: `{"kind":"Unit","spec":{"metrics":true}}`}}
	for _, text := range []string{"", "null", "[]", "{", `{"spec":{"metrics":true}} x`} {
		sent := &metav1.ObjectMeta{Annotations: map[string]string{lastApplied: text}}
		keepApplyRecords(stored, sent, nil)
		assert.Equal(t, stored.Annotations, sent.Annotations, text)
	}
}

// Req: I-13
func TestManagerOfTheAnnotationIsKept(t *testing.T) {
	withFields := func(text string) *metav1.ObjectMeta {
		return &metav1.ObjectMeta{ManagedFields: []metav1.ManagedFieldsEntry{{Manager: "kubectl-edit", FieldsV1: metav1.NewFieldsV1(text)}}}
	}
	stored := withFields(`{"f:spec":{"f:paused":{}}}`)
	sent := withFields(`{"f:metadata":{"f:annotations":{"f:` + lastApplied + `":{}}},"f:spec":{"f:paused":{}}}`)
	keepApplyRecords(stored, sent, nil)
	assert.Equal(t, stored, sent)
}

// Req: I-13
func TestRestoredRecordKeepsOtherAnnotations(t *testing.T) {
	stored := &metav1.ObjectMeta{Annotations: map[string]string{lastApplied: `{"spec":{"metrics":true}}`}}
	sent := &metav1.ObjectMeta{Annotations: map[string]string{"note": "new"}}
	keepApplyRecords(stored, sent, nil)
	assert.Equal(t, map[string]string{lastApplied: stored.Annotations[lastApplied], "note": "new"}, sent.Annotations)
}
