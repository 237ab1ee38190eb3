package fast

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path"
	"slices"

	jsonpatch "gopkg.in/evanphx/json-patch.v4"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/strategicpatch"
	restclient "k8s.io/client-go/rest"
	"k8s.io/utils/ptr"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/approvals"
)

// form is the way in which a client sends a change.
type form string

const (
	byUpdate          form = "update"
	byMergePatch      form = "merge patch"
	byJSONPatch       form = "JSON patch"
	byClientSideApply form = "client-side apply"
	byServerSideApply form = "server-side apply"
)

// edit is a request to give the subject a spec. It creates the TalosMachine if there is none.
type edit struct {
	title, user, subresource string
	form                     form
	spec                     approvals.Spec
	hash                     string
	dryRun                   bool
}

// write sends an edit.
func (s *story) write(e edit) approvals.Write {
	stored := s.get(s.subject)
	wanted := manifestOf(s.subject, e.spec)
	if e.hash != "" {
		wanted.Status.Review = &talos.MachineReview{Hash: e.hash}
	}
	w := approvals.Write{
		Title:       fmt.Sprintf("%s %s, by %s of %s", e.user, e.title, e.form, path.Join("talosmachines", e.subresource)),
		Subresource: e.subresource, Hash: e.hash, DryRun: e.dryRun,
	}
	if e.user == gitOps {
		w.Manifest = &e.spec
	}
	return s.send(e.user, w, requestFor(s.clients[e.user], e, stored, wanted))
}

func requestFor(client restclient.Interface, e edit, stored, wanted *talos.TalosMachine) *restclient.Request {
	if e.form == byClientSideApply {
		wanted.Annotations = map[string]string{corev1.LastAppliedConfigAnnotation: string(jsonOf(wanted))}
	}
	if stored.UID == "" && e.subresource == "" && e.form != byServerSideApply {
		return client.Post().Body(jsonOf(wanted))
	}
	changed := stored.DeepCopy()
	changed.Spec = wanted.Spec
	changed.Status.Review = wanted.Status.Review
	var request *restclient.Request
	switch e.form {
	case byUpdate:
		request = client.Put().Body(jsonOf(changed))
	case byMergePatch:
		request = client.Patch(types.MergePatchType).Body(must(jsonpatch.CreateMergePatch(jsonOf(stored), jsonOf(changed))))
	case byJSONPatch:
		request = client.Patch(types.JSONPatchType).Body(fmt.Appendf(nil,
			`[{"op":"replace","path":"/spec","value":%s},{"op":"add","path":"/status/review","value":%s}]`,
			jsonOf(wanted.Spec), jsonOf(wanted.Status.Review)))
	case byClientSideApply:
		last := []byte(stored.Annotations[corev1.LastAppliedConfigAnnotation])
		schema := must(strategicpatch.NewPatchMetaFromStruct(stored))
		patch := must(strategicpatch.CreateThreeWayMergePatch(last, jsonOf(wanted), jsonOf(stored), schema, true))
		request = client.Patch(types.StrategicMergePatchType).Body(patch)
	case byServerSideApply:
		request = client.Patch(types.ApplyPatchType).Param("force", "true").Param("fieldManager", e.user).Body(jsonOf(wanted))
	}
	request.Name(wanted.Name)
	if e.subresource != "" {
		request.SubResource(e.subresource)
	}
	return request
}

// remove requests the subresource reset or replace.
func (s *story) remove(subresource string) {
	body := &talos.RemovalRequest{Spec: talos.RemovalRequestSpec{Confirm: s.subject.uuid}}
	s.send(approver, approvals.Write{Title: "approver requests " + subresource, Subresource: subresource},
		s.clients[approver].Post().Name(s.subject.uuid).SubResource(subresource).Body(body))
}

func (s *story) delete() {
	s.send(approver, approvals.Write{Title: "approver deletes the TalosMachine", Deletes: true},
		s.clients[approver].Delete().Name(s.subject.uuid).Body(&metav1.DeleteOptions{}))
}

// send records a request with its response.
func (s *story) send(user string, w approvals.Write, request *restclient.Request) approvals.Write {
	if w.DryRun {
		w.Title += ", as a dry run"
		request.Param("dryRun", metav1.DryRunAll)
	}
	s.server.replaced = nil
	result := request.Namespace(siteNamespace).Resource("talosmachines").Do(s.ctx)
	w.Approver = user == approver || user == gitOps
	if stored, ok := s.server.replaced.(*talos.TalosMachine); ok {
		w.Before = objectOf(stored)
	}
	for _, warning := range result.Warnings() {
		w.Warnings = append(w.Warnings, warning.Text)
	}
	response, err := result.Get()
	if status, ok := err.(apierrors.APIStatus); err != nil && (!ok || status.Status().Code >= http.StatusInternalServerError) {
		s.t.Errorf("%s: %v", w.Title, err)
	}
	if err != nil {
		w.Refusal = err.Error()
		w.Before = objectOf(s.get(s.subject))
	} else if machine, ok := response.(*talos.TalosMachine); ok && !w.Deletes {
		w.After = objectOf(machine)
		if review := machine.Status.Review; review != nil {
			w.Review = shownBy(review)
		}
	}
	s.locked(func() { s.record(w) })
	return w
}

// get returns the TalosMachine of a machine, or an empty one.
func (s *story) get(c *computer) *talos.TalosMachine {
	machine := &talos.TalosMachine{}
	err := s.clients[approver].Get().Namespace(siteNamespace).Resource("talosmachines").Name(c.uuid).Do(s.ctx).Into(machine)
	if !apierrors.IsNotFound(err) {
		check(err)
	}
	machine.SetGroupVersionKind(talos.SchemeGroupVersion.WithKind("TalosMachine"))
	return machine
}

func manifestOf(c *computer, spec approvals.Spec) *talos.TalosMachine {
	machine := &talos.TalosMachine{
		ObjectMeta: metav1.ObjectMeta{Namespace: siteNamespace, Name: c.uuid},
		Spec: talos.TalosMachineSpec{
			ClusterRef: talos.ClusterReference{Name: clusterName},
			Identity:   talos.MachineIdentity{UUID: c.uuid, Serial: c.serial, MACAddresses: []string{c.mac}},
			Approved:   &spec.Approved, Role: talos.MachineRole(spec.Role), Endpoint: spec.Endpoint,
		},
	}
	machine.SetGroupVersionKind(talos.SchemeGroupVersion.WithKind("TalosMachine"))
	if spec.Rejected {
		machine.Spec.Rejected = &talos.MachineRejection{Reason: "sold"}
	}
	if spec.Label != "" {
		machine.Spec.NodeLabels = map[string]string{"line": spec.Label}
	}
	if spec.Fingerprint == approvals.Unverified {
		machine.Spec.Trust = &talos.MachineTrust{Mode: talos.TrustUnverified}
	} else if spec.Fingerprint != "" {
		machine.Spec.Trust = &talos.MachineTrust{Mode: talos.TrustFingerprint, Fingerprint: spec.Fingerprint}
	}
	if choice := spec.Choice; choice.Path != "" {
		machine.Spec.Install = &talos.MachineInstall{Disk: choice.Path, Wipe: spec.Wipe}
	} else if choice != (approvals.Choice{}) {
		machine.Spec.Install = &talos.MachineInstall{DiskSelector: new(selectorOf(choice)), Wipe: spec.Wipe}
	}
	for i, choice := range spec.DiskRoles {
		if choice != (approvals.Choice{}) {
			role := talos.DiskRole{Role: approvals.DiskRoleName(i), DiskSelector: selectorOf(choice), MaxSize: "10GiB"}
			machine.Spec.DiskRoles = append(machine.Spec.DiskRoles, role)
		}
	}
	return machine
}

func objectOf(machine *talos.TalosMachine) approvals.Object {
	spec := machine.Spec
	install := ptr.Deref(spec.Install, talos.MachineInstall{})
	selector := ptr.Deref(install.DiskSelector, talos.DiskSelector{})
	hardware := ptr.Deref(machine.Status.Hardware, talos.MachineHardware{})
	object := approvals.Object{
		UID: string(machine.UID), Phase: string(machine.Status.Phase),
		Spec: approvals.Spec{
			Approved: ptr.Deref(spec.Approved, false), Rejected: spec.Rejected != nil, Wipe: install.Wipe,
			Role: string(spec.Role), Endpoint: spec.Endpoint, Label: spec.NodeLabels["line"],
			Choice:      approvals.Choice{Path: install.Disk, Nameplate: nameplateOf(selector)},
			Fingerprint: ptr.Deref(spec.Trust, talos.MachineTrust{}).Fingerprint,
		},
		Listed: approvals.Hardware{Medium: mediumOf(hardware.BootMedium), Fingerprint: hardware.Fingerprint},
	}
	if spec.Trust.HasMode(talos.TrustUnverified) {
		object.Fingerprint = approvals.Unverified
	}
	for _, disk := range hardware.Disks {
		object.Listed.Disks = append(object.Listed.Disks, diskOf(disk))
	}
	for _, role := range spec.DiskRoles {
		object.RoleOrder += role.Role
		for i := range object.DiskRoles {
			if role.Role == approvals.DiskRoleName(i) {
				object.DiskRoles[i].Nameplate = nameplateOf(role.DiskSelector)
			}
		}
	}
	var reasons []string
	for _, condition := range machine.Status.Conditions {
		switch condition.Type {
		case talos.ConditionReady, talos.ConditionConfigured, talos.ConditionApprovalLapsed, talos.ConditionBackInMaintenance:
			reasons = append(reasons, condition.Reason)
		}
	}
	for _, blocker := range machine.Status.Blockers {
		reasons = append(reasons, blocker.Reason)
	}
	if operation := machine.Status.Operation; operation != nil {
		reasons = append(reasons, fmt.Sprintf("%s/%s: %s", operation.Type, operation.Step, operation.Message))
	}
	object.Status = fmt.Sprint(reasons)
	return object
}

func shownBy(review *talos.MachineReview) *approvals.Review {
	shown := &approvals.Review{Hash: review.Hash, Erases: review.ErasesDisk, Medium: mediumOf(review.BootMedium)}
	if review.InstallDisk != nil {
		shown.Disk = diskOf(*review.InstallDisk)
	}
	for _, warning := range slices.Concat(review.Warnings, review.Blockers) {
		shown.Reasons = append(shown.Reasons, warning.Reason)
		shown.Messages = append(shown.Messages, warning.Message)
	}
	return shown
}

func diskOf(disk talos.MachineDisk) approvals.Disk {
	nameplate := approvals.Nameplate{Serial: disk.Serial, WWID: disk.WWID, Model: disk.Model, Type: "ssd", Gigabytes: disk.SizeBytes / 1e9}
	if disk.Rotational {
		nameplate.Type = "hdd"
	}
	return approvals.Disk{Nameplate: nameplate, Path: disk.Path, Bus: disk.BusPath, System: disk.System}
}

func selectorOf(choice approvals.Choice) talos.DiskSelector {
	selector := talos.DiskSelector{Serial: choice.Serial, WWID: choice.WWID, Model: choice.Model, Type: talos.DiskType(choice.Type)}
	if choice.Gigabytes != 0 {
		selector.Capacity = fmt.Sprint(choice.Gigabytes, "GB")
	}
	return selector
}

func nameplateOf(selector talos.DiskSelector) approvals.Nameplate {
	nameplate := approvals.Nameplate{Serial: selector.Serial, WWID: selector.WWID, Model: selector.Model, Type: string(selector.Type)}
	if selector.Capacity != "" {
		must(fmt.Sscanf(selector.Capacity, "%dGB", &nameplate.Gigabytes))
	}
	return nameplate
}

func mediumOf(medium *talos.BootMedium) approvals.Medium {
	booted := ptr.Deref(medium, talos.BootMedium{})
	return approvals.Medium{Version: booted.TalosVersion, Schematic: booted.Schematic}
}

func jsonOf(value any) []byte { return must(json.Marshal(value)) }
