package main

import (
	"testing"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	"github.com/fieldplane/fieldplane/test/demo/plant"
)

func TestStartResetsOnlySimulatedMachines(t *testing.T) {
	machine := func(namespace, cluster, name string) *v1alpha1.TalosMachine {
		m := &v1alpha1.TalosMachine{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name}}
		m.Spec.ClusterRef.Name = cluster
		return m
	}
	simulated := plant.Example().Talos[0].Hardware.UUID
	reset := []string{"patch " + simulated, "delete " + exampleCluster, "delete " + simulated}
	for name, test := range map[string]struct {
		own  *v1alpha1.TalosMachine
		want []string
	}{
		"own machine in another namespace": {machine("site-b", exampleCluster, "own"), reset},
		"own machine in another cluster":   {machine(exampleNamespace, "lab", "own"), reset},
		"own machine in the same cluster":  {machine(exampleNamespace, exampleCluster, "own"), nil},
	} {
		t.Run(name, func(t *testing.T) {
			client := fake.NewSimpleClientset(machine(exampleNamespace, exampleCluster, simulated), test.own)
			err := deleteSimulatedCluster(t.Context(), client.TalosV1alpha1())
			assert.Equal(t, test.want == nil, err != nil, "error: %v", err)
			var writes []string
			for _, action := range client.Actions() {
				if named, ok := action.(interface{ GetName() string }); ok {
					writes = append(writes, action.GetVerb()+" "+named.GetName())
				}
			}
			assert.Equal(t, test.want, writes)
		})
	}
}
