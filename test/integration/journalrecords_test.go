package integration

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

// Req: R-04
func TestJournalWorksWithUsualClients(t *testing.T) {
	t.Parallel()
	namespace := env.Namespace(t)
	auditor := "auditor." + namespace
	client := bindClusterRole(t, namespace, auditor, "fieldplane-journal-reader", "list", "journalrecords")
	factory := informers.NewSharedInformerFactoryWithOptions(client, 0, informers.WithNamespace(namespace),
		informers.WithTweakListOptions(func(options *metav1.ListOptions) { options.FieldSelector = "type=Export,actor=" + auditor }))
	cached := factory.Physical().V1alpha1().JournalRecords().Informer().GetStore()
	ctx, cancel := context.WithCancel(t.Context())
	factory.Start(ctx.Done())
	defer factory.Shutdown()
	defer cancel()

	var export *v1alpha1.JournalRecord
	harness.Within(30*time.Second).Until(t, func() string {
		for _, item := range cached.List() {
			if record := item.(*v1alpha1.JournalRecord); record.Type == v1alpha1.RecordExport {
				export = record
			}
		}
		return testkit.Unless(export != nil, "the informer has no record of its own reading")
	})

	table := env.MustKubectl(t, "", "get", "journal", export.Name, "-n", namespace, "--as="+auditor)
	assert.Regexp(t, `^NAME +TYPE .*\n`+export.Name+` +Export .*`+auditor, table)
	names := env.MustKubectl(t, "", "get", "journal", "-n", namespace, "--as="+auditor, "--chunk-size=1", "-o", "name",
		"--field-selector=type=Export,actor="+auditor)
	assert.Equal(t, 1, strings.Count(names, "/"+export.Name+"\n"), names)

	_, err := client.PhysicalV1alpha1().JournalRecords(metav1.NamespaceDefault).List(t.Context(), metav1.ListOptions{})
	assert.True(t, apierrors.IsForbidden(err), err)
	_, err = env.Admin(t).PhysicalV1alpha1().JournalRecords(metav1.NamespaceDefault).Get(t.Context(), export.Name, metav1.GetOptions{})
	assert.True(t, apierrors.IsNotFound(err), err)
	output, err := env.Kubectl(t, "", "delete", "journal", export.Name, "-n", namespace)
	require.Error(t, err)
	assert.Contains(t, output, "MethodNotAllowed")
}
