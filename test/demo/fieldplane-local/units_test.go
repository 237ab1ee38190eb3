package main

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
)

func TestDemoUnlocksOnlyItsExamples(t *testing.T) {
	client := fake.NewSimpleClientset(
		&v1alpha1.Unit{ObjectMeta: metav1.ObjectMeta{Namespace: exampleNamespace, Name: exampleUnit}},
		&v1alpha1.Unit{ObjectMeta: metav1.ObjectMeta{Namespace: exampleNamespace, Name: "real-pump"}},
	)
	var unlocked []string
	client.PrependReactor("create", "units", func(action clienttesting.Action) (bool, runtime.Object, error) {
		name := action.(clienttesting.CreateActionImpl).Name
		_, err := client.Tracker().Get(action.GetResource(), exampleNamespace, name)
		if err == nil {
			unlocked = append(unlocked, name)
		}
		return true, nil, err
	})
	require.NoError(t, unlockUnits(t.Context(), client.PhysicalV1alpha1().Units(exampleNamespace)))
	assert.Equal(t, []string{exampleUnit}, unlocked)
}
