package v1alpha1

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"k8s.io/utils/ptr"
)

// An approval covers every field of a machine's spec, except those that this test exempts with a reason. Otherwise, users
// could change a new field on an approved machine without the verb approve.
//
// Req: T-13
func TestApprovalCoversEveryFieldThatIsNotExempt(t *testing.T) {
	exempt := map[string]string{
		"ClusterRef": "is immutable",
		"Identity":   "is immutable",
		"Approved":   "is the approval",
		"Rejected":   "cannot be set on an approved machine",
		"Endpoint":   "has its own admission plugin",
		"NodeLabels": "T-13 exempts it",
		"NodeTaints": "T-13 exempts it",
	}
	acceptance := []string{"AcceptedFingerprint", "AcceptUnverifiedFingerprint", "AcceptSharedHardware", "AcceptedDrift"}
	full := TalosMachineSpec{
		ClusterRef:                  ClusterReference{Name: "x"},
		Identity:                    MachineIdentity{UUID: "x"},
		Role:                        RoleWorker,
		Approved:                    ptr.To(true),
		Rejected:                    &MachineRejection{Reason: "x"},
		Endpoint:                    "x",
		NodeLabels:                  map[string]string{"x": "x"},
		NodeTaints:                  []NodeTaint{{Key: "x"}},
		Install:                     &MachineInstall{Disk: "x"},
		DiskRoles:                   []DiskRole{{Role: "x"}},
		Network:                     &MachineNetwork{Hostname: "x"},
		ConfigPatches:               []ConfigPatch{{Inline: "x"}},
		AcceptedFingerprint:         "x",
		AcceptUnverifiedFingerprint: true,
		AcceptSharedHardware:        true,
		AcceptedDrift:               "x",
	}
	kind := reflect.TypeOf(full)
	for i := range kind.NumField() {
		name := kind.Field(i).Name
		if reflect.ValueOf(full).Field(i).IsZero() {
			t.Errorf("%s is new: set it above, and decide whether an approval covers it", name)
			continue
		}
		changed := *full.DeepCopy()
		reflect.ValueOf(&changed).Elem().Field(i).SetZero()
		var want, accepted []string
		path := "spec." + strings.ToLower(name[:1]) + name[1:]
		if exempt[name] == "" {
			want = []string{path}
		}
		if slices.Contains(acceptance, name) {
			accepted = []string{path}
		}
		for _, pair := range [][2]*TalosMachineSpec{{&full, &changed}, {&changed, &full}} {
			assert.Equal(t, want, ChangedApproval(pair[0], pair[1]), name)
			assert.Equal(t, accepted, ChangedAcceptance(pair[0], pair[1]), name)
		}
	}
	assert.Empty(t, ChangedApproval(&full, full.DeepCopy()))
	assert.Empty(t, ChangedApproval(&TalosMachineSpec{}, &TalosMachineSpec{DiskRoles: []DiskRole{}, ConfigPatches: []ConfigPatch{}}))
}

func TestOnlyTrueIsApproved(t *testing.T) {
	for _, tc := range []struct {
		approved *bool
		want     bool
	}{{nil, false}, {ptr.To(false), false}, {ptr.To(true), true}} {
		assert.Equal(t, tc.want, IsApproved(&TalosMachine{Spec: TalosMachineSpec{Approved: tc.approved}}), tc.approved)
	}
}
