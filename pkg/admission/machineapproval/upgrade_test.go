package machineapproval

import (
	"reflect"
	"testing"

	"github.com/stretchr/testify/assert"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/apiserver/pkg/warning"
	"k8s.io/utils/ptr"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
)

// editCluster changes a cluster with an approved machine, as a user without the verb.
func editCluster(stored *talos.TalosCluster, spec talos.TalosClusterSpec) error {
	plugin := newPlugin(&recorder{decision: authorizer.DecisionNoOpinion})
	plugin.client = fake.NewSimpleClientset(approved())
	stored.ObjectMeta = metav1.ObjectMeta{Namespace: "site-a", Name: "c1"}
	changed := stored.DeepCopy()
	changed.Spec = spec
	return validateCluster(plugin, stored, changed, "", false, "alice")
}

// Req: L-01, L-02, L-10
func TestEditorCanOnlyPauseUpgradesAndNotChangeBackups(t *testing.T) {
	withUpgrade := func(upgrade talos.ClusterUpgrade) talos.TalosClusterSpec {
		return talos.TalosClusterSpec{Upgrade: upgrade}
	}
	fields := map[string]talos.TalosClusterSpec{
		"spec.upgrade.talosVersion": withUpgrade(talos.ClusterUpgrade{TalosVersion: "v1.13.9"}),
		"spec.upgrade.windows":      withUpgrade(talos.ClusterUpgrade{Windows: []talos.MaintenanceWindow{{Start: "02:00"}}}),
		"spec.upgrade.attempt":      withUpgrade(talos.ClusterUpgrade{Attempt: 1}),
		"spec.upgrade.paused":       withUpgrade(talos.ClusterUpgrade{Paused: true}),
		"spec.backup":               {Backup: &talos.ClusterBackup{Keep: 1}},
	}
	assert.Len(t, fields, reflect.TypeFor[talos.ClusterUpgrade]().NumField()+1, "decide whether the new field needs the verb")
	for field, spec := range fields {
		assert.ErrorContains(t, editCluster(&talos.TalosCluster{Spec: spec}, talos.TalosClusterSpec{}), "to change "+field+" of")
		err := editCluster(&talos.TalosCluster{}, spec)
		if spec.Upgrade.Paused {
			assert.NoError(t, err)
		} else {
			assert.ErrorContains(t, err, "to change "+field+" of")
		}
	}
}

// Req: L-01, L-02
func TestEditorCannotResumeUpgradeOfPausedCluster(t *testing.T) {
	type status = talos.ClusterUpgradeStatus
	progress := func(version string, phase talos.UpgradePhase) *talos.UpgradeProgress {
		return &talos.UpgradeProgress{Version: version, Phase: phase}
	}
	for name, tc := range map[string]struct {
		talos   string
		status  *status
		resumes bool
	}{
		"no upgrade":               {},
		"Talos, set in the pause":  {"v1.13.9", nil, true},
		"Talos, after another one": {"v1.13.9", &status{Talos: progress("v1.13.8", talos.UpgradeComplete)}, true},
		"Talos, running":           {"v1.13.9", &status{Talos: progress("v1.13.9", talos.UpgradeRunning)}, true},
		"Talos, complete":          {"v1.13.9", &status{Talos: progress("v1.13.9", talos.UpgradeComplete)}, false},
		"Kubernetes, not begun":    {"", &status{Components: &talos.KubernetesComponents{}}, true},
		"Kubernetes, waiting":      {"", &status{Kubernetes: progress("v1.36.2", talos.UpgradeWaiting)}, true},
		"Kubernetes, complete":     {"", &status{Kubernetes: progress("v1.36.2", talos.UpgradeComplete)}, false},
	} {
		active := talos.TalosClusterSpec{KubernetesVersion: "v1.36.2", Upgrade: talos.ClusterUpgrade{TalosVersion: tc.talos}}
		paused := active
		paused.Paused = true
		status := talos.TalosClusterStatus{Upgrade: tc.status}
		assert.NoError(t, editCluster(&talos.TalosCluster{Spec: active, Status: status}, paused), name)
		err := editCluster(&talos.TalosCluster{Spec: paused, Status: status}, active)
		assert.Equal(t, tc.resumes, apierrors.IsForbidden(err), "%s: %v", name, err)
	}
}

type warnings []string

func (w *warnings) AddWarning(_, text string) { *w = append(*w, text) }

// Req: L-03
func TestUnapprovingDuringOperationWarns(t *testing.T) {
	for step, want := range map[talos.OperationStep]int{talos.StepDraining: 1, talos.StepFailed: 0} {
		stored := approved()
		stored.Status.Operation = &talos.MachineOperation{Type: talos.OperationUpgrade, Step: step}
		machine := stored.DeepCopy()
		machine.Spec.Approved = ptr.To(false)
		var got warnings
		assert.NoError(t, newPlugin(&recorder{decision: authorizer.DecisionAllow}).Validate(warning.WithWarningRecorder(t.Context(), &got),
			admission.NewAttributesRecord(machine, stored, schema.GroupVersionKind{}, "site-a", machineName,
				talos.Resource(Resource).WithVersion("v1alpha1"), "", admission.Update, nil, false, &user.DefaultInfo{Name: "ada"}), nil))
		assert.Len(t, got, want, step)
	}
}
