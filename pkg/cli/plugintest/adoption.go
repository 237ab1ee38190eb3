package plugintest

import (
	"slices"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/adoption"
	"github.com/fieldplane/fieldplane/pkg/talos/adoption/adoptiontest"
)

// WithRunningCluster adds a control plane and a worker that run. The server supports dry runs, and adopts machines when they are stored.
func (s *Session) WithRunningCluster(t *testing.T) *Session {
	const shared = `{cluster: {network: {cni: {name: none}}}, machine: {env: {TOKEN: s3cr3t}}}`
	s.Running = []adoption.Machine{
		adoptiontest.Machine(t, 13, 1, true, shared, "apiVersion: v1alpha1\nkind: Layer2VIPConfig\nname: 192.0.2.5\nlink: eth0"),
		adoptiontest.Machine(t, 13, 2, false, shared, `machine: {kubelet: {image: "ghcr.io/siderolabs/kubelet:v1.32.4"}}`),
	}
	react := func(action clienttesting.Action) (bool, runtime.Object, error) {
		write, ok := action.(interface{ GetObject() runtime.Object })
		if !ok {
			return false, nil, nil
		}
		if machine, ok := write.GetObject().(*v1alpha1.TalosMachine); ok {
			machine.Status.Conditions = []metav1.Condition{
				{Type: v1alpha1.ConditionConfigured, Status: metav1.ConditionTrue},
				{Type: v1alpha1.ConditionDrifted, Status: metav1.ConditionFalse},
			}
		}
		return isDryRun(action), write.GetObject(), nil
	}
	s.Client.PrependReactor("*", "*", react)
	s.Core.PrependReactor("*", "*", react)
	return s
}

// Stores returns the write requests that are not dry runs.
func (s *Session) Stores() []clienttesting.Action { return slices.DeleteFunc(s.Writes(), isDryRun) }

func isDryRun(action clienttesting.Action) bool {
	create, _ := action.(clienttesting.CreateActionImpl)
	update, _ := action.(clienttesting.UpdateActionImpl)
	patch, _ := action.(clienttesting.PatchActionImpl)
	return len(create.CreateOptions.DryRun)+len(update.UpdateOptions.DryRun)+len(patch.PatchOptions.DryRun) > 0 ||
		action.GetSubresource() == "upgradeplan"
}
