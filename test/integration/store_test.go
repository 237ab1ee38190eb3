package integration

import (
	"testing"

	"github.com/fieldplane/fieldplane/test/framework/installation"
)

// Req: A-13
func TestKubectlCannotDeleteTheStore(t *testing.T) {
	t.Parallel()
	kubectlFails(t, "", []string{"delete", "namespace", installation.Namespace, "--dry-run=server"}, "Forbidden", "fieldplane-store")

	// The local installation has no claim.
	const claim = "../../artifacts/deploy/base/storage.yaml"
	env.MustKubectl(t, "", "apply", "-f", claim)
	kubectlFails(t, "", []string{"delete", "-f", claim}, "Forbidden", "fieldplane-store")
	env.MustKubectl(t, "", "label", "-f", claim, "fieldplane.dev/keep-")
	env.MustKubectl(t, "", "delete", "-f", claim, "--wait=false")
}
