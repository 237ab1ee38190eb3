//go:build extended

package chain

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/hack/docs"
)

// Req: I-13, T-13
func TestClientApprovesOnlyWhatItHasReviewed(t *testing.T) {
	t.Parallel()
	page := docs.Open(t, "../../../docs/howto/write-a-client.md")
	f := newFleet(t, "worker")
	f.waitForPending(t, f.node("worker"))
	here := strings.NewReplacer("site-a", f.namespace, "3f1d2c4b-5a69-4788-9c0d-1e2f3a4b5c02", f.uuid("worker"), "/dev/nvme0n1", talosDisk)
	dir := t.TempDir()
	saveCA, _, _ := strings.Cut(page.Block("> ca.crt"), "\n")
	shell(t, "cd "+dir+"\n"+saveCA+"\n"+here.Replace(page.Block("create serviceaccount approver")))
	// Each step has its own shell, which needs the variables and the function again.
	run := func(step string) (string, error) {
		return runAsAdmin(t, "bash", "-ec", "cd "+dir+"\n"+here.Replace(page.Block(`^approve\(\)`)+step))
	}
	review := func() {
		t.Helper()
		output, err := run(page.Block("dryRun=All"))
		require.NoError(t, err, output)
		assert.Contains(t, output, talosDisk)
	}
	agree := page.Block("--arg hash")

	review()
	f.edit(t, "worker", `{"network":{"hostname":"changed"}}`)
	output, err := run(agree)
	require.Error(t, err, output)
	assert.Contains(t, output, "status.review.hash")
	require.False(t, v1alpha1.IsApproved(f.get(t, "worker")))

	review()
	output, err = run(agree)
	require.NoError(t, err, output)
	approval := f.get(t, "worker").Status.Approval
	require.NotNil(t, approval)
	assert.Equal(t, "system:serviceaccount:"+f.namespace+":approver", approval.User)
}
