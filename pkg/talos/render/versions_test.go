package render

import (
	"cmp"
	"testing"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// running returns an approved machine that runs these versions.
func running(role v1alpha1.MachineRole, kubernetes, talos string) *v1alpha1.TalosMachine {
	return &v1alpha1.TalosMachine{
		ObjectMeta: metav1.ObjectMeta{Name: "m-" + kubernetes},
		Spec:       v1alpha1.TalosMachineSpec{Role: role, Approved: new(true)},
		Status: v1alpha1.TalosMachineStatus{
			KubernetesVersion: kubernetes,
			TalosVersion:      talos,
			Configuration:     &v1alpha1.MachineConfiguration{AppliedAt: new(metav1.Now())},
		},
	}
}

// Req: T-18a
func TestUpgradeAllowsOneMinorVersion(t *testing.T) {
	of := func(kubernetes ...string) []*v1alpha1.TalosMachine {
		var machines []*v1alpha1.TalosMachine
		for _, version := range kubernetes {
			machines = append(machines, running(v1alpha1.RoleWorker, version, "v1.13.9"))
		}
		return machines
	}

	for _, tc := range []struct {
		name, from, to string
		machines       []*v1alpha1.TalosMachine
		refused        string
	}{
		{"patch version", "v1.35.0", "v1.35.4", of("v1.35.0"), ""},
		{"a minor version", "v1.35.0", "v1.36.1", of("v1.35.0", "v1.35.0"), ""},
		{"two minor versions", "v1.34.0", "v1.36.1", of("v1.34.0"), "upgrade to v1.35 first"},
		{"next minor version during an upgrade", "v1.35.0", "v1.36.1", of("v1.35.0", "v1.34.2"),
			"above v1.34.2, which TalosMachine m-v1.34.2 runs"},
		{"back", "v1.36.1", "v1.35.0", of("v1.36.1"), "cannot be downgraded"},
		{"downgrade before any machine was upgraded", "v1.36.1", "v1.35.0", of("v1.35.0"), ""},
		{"downgrade by a patch version", "v1.36.1", "v1.36.0", of("v1.36.1"), ""},
		{"machine with an unknown version", "v1.34.0", "v1.36.0", of(""), "upgrade to v1.35 first"},
		// The contract v1.13 is from the creation of the cluster.
		{"version that the installed Talos supports", "v1.36.1", "v1.37.0",
			[]*v1alpha1.TalosMachine{running(v1alpha1.RoleWorker, "v1.36.1", "v1.14.0")}, ""},
		{"version that an installed Talos does not support", "v1.36.1", "v1.37.0", of("v1.36.1"),
			"TalosMachine m-v1.36.1 runs Talos v1.13.9, which does not support it"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var err error
			for _, machine := range tc.machines {
				err = cmp.Or(err, ValidateUpgrade(tc.from, tc.to, &v1alpha1.TalosClusterSpec{VersionContract: "v1.13"}, machine))
			}
			assert.Equal(t, tc.refused == "", err == nil)
			if err != nil {
				assert.ErrorContains(t, err, tc.refused)
			}
		})
	}
}

// Req: T-18a
func TestInstalledTalosLimitsKubernetes(t *testing.T) {
	for _, tc := range []struct {
		talos, image, kubernetes string
		ok                       bool
	}{
		{"v1.13", "", "v1.36.2", true},
		{"v1.13", "", "v1.37.0", false},
		{"v1.14", "", "v1.36.2", true},
		{"v1.14", "", "v1.37.0", true},
		{"v1.14", "", "v1.31.0", false},
		{"v1.13", "factory.talos.dev/metal-installer/abc:v1.14.0", "v1.38.0", false},
		{"v1.13", "factory.talos.dev/metal-installer/abc:v1.14.0", "v1.37.0", true},
		{"v1.13", "factory.talos.dev/metal-installer/abc@sha256:00", "v1.37.0", false},
		{"v1.14", "", "v1.38.0", false},
		{"v1.14", "factory.talos.dev/metal-installer/abc:v1.15.0", "v1.38.0", true},
		{"v1.15", "", "v1.38.0", true},
		{"v1.15", "", "v1.32.0", false},
		{"v1.15", "", "v1.39.0", false},
		{"v1.16", "", "v1.38.0", false},
	} {
		assert.Equal(t, tc.ok, ValidateVersions(tc.talos, tc.image, tc.kubernetes) == nil, tc)
	}
}
