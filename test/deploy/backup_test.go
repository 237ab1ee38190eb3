package deploy

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
)

// Req: L-07
func TestChartAndComponentsEnableBackups(t *testing.T) {
	check := func(variant string, deployment *appsv1.Deployment) {
		pod := deployment.Spec.Template.Spec
		assert.Subset(t, pod.Containers[0].Args, []string{
			"--backup-volume=/var/lib/fieldplane-backup",
			"--store-backup-secret=fieldplane-backup", "--store-backup-schedule=17 * * * *", "--store-backup-keep=168",
		}, variant)
		mount := corev1.VolumeMount{Name: "backup", MountPath: "/var/lib/fieldplane-backup"}
		assert.Contains(t, pod.Containers[0].VolumeMounts, mount, variant)
		claim := corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "fieldplane-backup"}}
		assert.Contains(t, pod.Volumes, corev1.Volume{Name: "backup", VolumeSource: claim}, variant)
	}
	for base, values := range map[string]string{"base": "", "ha": "etcd: {servers: ['https://etcd']}\n"} {
		objects, _ := renderChart(t, values+"backup: {existingClaim: fieldplane-backup, store: {secret: fieldplane-backup}}")
		check("chart like "+base, find[appsv1.Deployment](t, objects, name))

		dir := t.TempDir()
		require.NoError(t, os.CopyFS(filepath.Join(dir, "deploy"), os.DirFS("../../artifacts/deploy")))
		require.NoError(t, os.CopyFS(filepath.Join(dir, "kustomize"), os.DirFS("../../artifacts/kustomize")))
		text := fmt.Sprintf("resources: [deploy/%s]\ncomponents: [kustomize/store-backup, kustomize/backup-volume]\n", base)
		require.NoError(t, os.WriteFile(filepath.Join(dir, "kustomization.yaml"), []byte(text), 0o600))
		objects, err := Render(dir)
		require.NoError(t, err)
		check(base, find[appsv1.Deployment](t, objects, name))
	}
}
