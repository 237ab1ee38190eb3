package machineapproval

import (
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/randfill"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/admission/admissiontest"
)

// changeEachField gives one field after the other a new value, calls check, and restores the field. It also removes each optional part.
func changeEachField(f *randfill.Filler, v reflect.Value, path string, check func(path string)) {
	previous := reflect.ValueOf(v.Interface())
	_, scalar := v.Interface().(json.Marshaler)
	switch {
	case v.Kind() == reflect.Struct && !scalar:
		for i := range v.NumField() {
			changeEachField(f, v.Field(i), path+v.Type().Field(i).Name+".", check)
		}
		return
	case v.Kind() == reflect.Pointer:
		changeEachField(f, v.Elem(), path, check)
		v.SetZero()
	case v.Kind() == reflect.Slice:
		changeEachField(f, v.Index(0), path, check)
		v.SetZero()
	default:
		for reflect.DeepEqual(previous.Interface(), v.Interface()) {
			v.SetZero()
			f.Fill(v.Addr().Interface())
		}
	}
	check(path)
	v.Set(previous)
}

// Req: I-13, T-13
func TestEveryTalosFieldIsGuardedUnlessListed(t *testing.T) {
	harmless := []string{"Annotations", "Labels", "ResourceVersion", "Generation"}
	openMetadata := slices.Concat(harmless, []string{"GenerateName", "Namespace", "UID", "CreationTimestamp"})
	for seed := range int64(5) {
		f := randfill.NewWithSeed(seed).NilChance(0).NumElements(1, 1).Funcs(
			func(s *string, c randfill.Continue) { *s = fmt.Sprint("s", c.Uint32()) },
			func(at **metav1.Time, c randfill.Continue) { *at = new(metav1.Unix(int64(c.Uint32()), 0)) },
		)
		// walk changes each field of an object. write sends it as an editor.
		walk := func(name string, meta *metav1.ObjectMeta, spec any, open []string, write func() error) {
			check := func(path string) {
				want := int32(http.StatusForbidden)
				removesOwners := path == "OwnerReferences."
				if removesOwners || slices.ContainsFunc(open, func(entry string) bool { return strings.HasPrefix(path, entry+".") }) {
					want = http.StatusOK
				}
				assert.Equal(t, want, admissiontest.Code(write()), "seed %d, %s, %s", seed, name, path)
			}
			changeEachField(f, reflect.ValueOf(spec).Elem(), "Spec.", check)
			for field, value := range reflect.ValueOf(meta).Elem().Fields() {
				if !value.IsZero() && field.Name != "Name" {
					changeEachField(f, value, field.Name+".", check)
				}
			}
		}
		var meta metav1.ObjectMeta
		f.Fill(&meta)
		meta.Namespace = "site-a"
		meta.Name = "c1"
		meta.DeletionTimestamp = nil
		meta.ManagedFields = nil

		storedMachine := admissiontest.Sent(&talos.TalosMachine{ObjectMeta: meta}, true)
		f.Fill(&storedMachine.Spec)
		storedMachine.Spec.Approved = new(true)
		machine := storedMachine.DeepCopy()
		writeMachine := func() error {
			return admissiontest.Write(newApproval(&admissiontest.Authorizer{}), storedMachine, machine, "", false, "editor")
		}
		walk("approved machine", &machine.ObjectMeta, &machine.Spec, harmless, writeMachine)

		storedMachine.Spec.Approved = new(false)
		machine = storedMachine.DeepCopy()
		walk("pending machine", &machine.ObjectMeta, &machine.Spec, slices.Concat(openMetadata, []string{
			"Spec.ClusterRef", "Spec.Identity", "Spec.Endpoint", "Spec.Role", "Spec.NodeTaints", "Spec.Install",
			"Spec.DiskRoles", "Spec.Network", "Spec.Approved",
		}), func() error {
			if talos.IsApproved(machine) {
				return nil // Other tests cover the approval itself.
			}
			return writeMachine()
		})

		storedCluster := &talos.TalosCluster{ObjectMeta: meta}
		f.Fill(&storedCluster.Spec)
		cluster := storedCluster.DeepCopy()
		walk("cluster with an approved machine", &cluster.ObjectMeta, &cluster.Spec, harmless, func() error {
			return admissiontest.Write(approvalWith(&admissiontest.Authorizer{}, approved()), storedCluster, cluster, "", false, "editor")
		})
		walk("cluster without approved machines", &cluster.ObjectMeta, &cluster.Spec, slices.Concat(openMetadata, []string{
			"Spec.ControlPlaneEndpoint", "Spec.SecretsRef", "Spec.VersionContract", "Spec.KubernetesVersion", "Spec.Discovery",
			"Spec.Paused", "Spec.Backup", "Spec.Upgrade.PauseBeforeNextMachine", "Spec.Upgrade.Windows",
		}), func() error {
			return admissiontest.Write(approvalWith(&admissiontest.Authorizer{}, pending()), storedCluster, cluster, "", false, "editor")
		})
	}
}

// Req: I-13
func TestPatchesAndInstallersAlwaysNeedVerbApprove(t *testing.T) {
	first := talos.ConfigPatch{Inline: "a: 1"}
	second := talos.ConfigPatch{SecretRef: &talos.SecretKeyReference{Name: "s", Key: "k"}}
	specs := []talos.TalosClusterSpec{
		{},
		{ConfigPatches: []talos.ConfigPatch{first}},
		{ConfigPatches: []talos.ConfigPatch{first, second}},
		{ConfigPatches: []talos.ConfigPatch{second, first}},
		{InstallImage: "example.com/installer:v1.13.9"},
		{Upgrade: talos.ClusterUpgrade{TalosVersion: "v1.13.9"}},
	}
	clusterWith := func(spec talos.TalosClusterSpec) *talos.TalosCluster {
		return &talos.TalosCluster{ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "c1"}, Spec: spec}
	}
	machineWith := func(spec talos.TalosClusterSpec) *talos.TalosMachine {
		return admissiontest.With(pending(), func(s *talos.TalosMachineSpec) { s.ConfigPatches = spec.ConfigPatches })
	}
	for _, dryRun := range []bool{false, true} {
		plugin := newApproval(&admissiontest.Authorizer{})
		for i, after := range specs {
			assert.Equal(t, i > 0, admissiontest.Write(plugin, nil, clusterWith(after), "", dryRun, "editor") != nil, "create %d", i)
			err := admissiontest.Write(plugin, nil, machineWith(after), "", dryRun, "editor")
			assert.Equal(t, after.ConfigPatches != nil, err != nil, "create %d", i)
			for j, before := range specs {
				err := admissiontest.Write(plugin, clusterWith(before), clusterWith(after), "", dryRun, "editor")
				assert.Equal(t, i != j, admissiontest.Code(err) == http.StatusForbidden, "cluster, %d to %d", j, i)
				err = admissiontest.Write(plugin, machineWith(before), machineWith(after), "", dryRun, "editor")
				otherPatches := !reflect.DeepEqual(before.ConfigPatches, after.ConfigPatches)
				assert.Equal(t, otherPatches, admissiontest.Code(err) == http.StatusForbidden, "machine, %d to %d", j, i)
			}
		}
	}
}

// Req: I-13
func TestEditorCannotCreateWithFinalizersOrOwners(t *testing.T) {
	for field, plant := range map[string]func(metav1.Object){
		"metadata.finalizers":      func(object metav1.Object) { object.SetFinalizers([]string{"example.com/hold"}) },
		"metadata.ownerReferences": func(object metav1.Object) { object.SetOwnerReferences([]metav1.OwnerReference{{Name: "owner"}}) },
	} {
		machine := pending()
		plant(machine)
		assert.ErrorContains(t, admissiontest.Write(newApproval(&admissiontest.Authorizer{}), nil, machine, "", false, "editor"), field)
		cluster := &talos.TalosCluster{ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "c1"}}
		plant(cluster)
		assert.ErrorContains(t, admissiontest.Write(newApproval(&admissiontest.Authorizer{}), nil, cluster, "", false, "editor"), field)
	}
}

// Req: I-13
func TestFinalizersCanBeRemovedDuringDeletion(t *testing.T) {
	stored := approved()
	stored.DeletionTimestamp = new(metav1.Unix(1, 0))
	machine := stored.DeepCopy()
	stored.Finalizers = []string{metav1.FinalizerDeleteDependents}
	assert.NoError(t, admissiontest.Write(newApproval(&admissiontest.Authorizer{}), stored, machine, "", false, "garbage-collector"))
}
