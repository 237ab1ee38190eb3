package devices

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

const trustLong = `Show the certificate that an OPC UA server presented, and ask whether to trust it.

Compare the thumbprint with the one that the device or its configuration tool shows. The command sets spec.opcua.trustedThumbprint of the
IOModule. From then on, the IOModule trusts only this certificate.`

const trustExample = `  # Show the certificate of a server and trust it
  kubectl fieldplane device trust plc-1`

// Permissions that the commands need.
const (
	readPermission  = "It needs get on iomodules, as in the ClusterRole fieldplane-view."
	writePermission = "It needs patch on iomodules, as in the ClusterRole fieldplane-edit."
)

// trustCommand is one run of the command.
type trustCommand struct {
	moduleCommand
	yes bool
}

func newTrustCommand(env connection.Environment) *cobra.Command {
	var command trustCommand
	cmd := &cobra.Command{
		Use:     "trust IOMODULE",
		Short:   "Trust the certificate of an OPC UA server",
		Long:    trustLong,
		Example: trustExample,
	}
	cmd.Flags().BoolVarP(&command.yes, "yes", "y", false, "Trust the certificate without confirmation")
	return command.bind(env, cmd, command.run)
}

func (c *trustCommand) run(ctx context.Context) error {
	module, err := c.read(ctx)
	if err != nil {
		return err
	}
	certificate := module.Status.ServerCertificate
	if trustedThumbprint(module) == certificate.Thumbprint {
		fmt.Fprintf(c.Out, "%s already trusts the certificate %s\n", frontend.Clean(c.module), frontend.Clean(certificate.Thumbprint))
		return nil
	}
	c.print(module, certificate)
	if err := c.ConfirmUnless(c.yes, "Does the device show the same thumbprint, and do you trust it?", "changed"); err != nil {
		return err
	}
	// Read the IOModule again, because the certificate may have changed while the user compared it.
	if module, err = c.read(ctx); err != nil {
		return err
	}
	if now := module.Status.ServerCertificate.Thumbprint; now != certificate.Thumbprint {
		return frontend.NewError(
			"nothing was changed: the server now presents another certificate, with the thumbprint "+frontend.Clean(now),
			"Run the command again, and compare the new certificate.")
	}
	spec := map[string]any{"opcua": map[string]any{"trustedThumbprint": certificate.Thumbprint}}
	if err := c.patchSpec(ctx, module, spec); err != nil {
		return err
	}
	fmt.Fprintf(c.Out, "%s now trusts the certificate %s\n", frontend.Clean(c.module), frontend.Clean(certificate.Thumbprint))
	return nil
}

// read returns an IOModule whose server has presented a certificate.
func (c *trustCommand) read(ctx context.Context) (*v1alpha1.IOModule, error) {
	module, err := readModule(ctx, c.Target, c.module)
	name := frontend.Clean(c.module)
	switch {
	case err != nil:
		return nil, err
	case module.Spec.OPCUA == nil:
		return nil, frontend.NewError(fmt.Sprintf("%s has no certificate: its protocol is %s", name, module.Spec.Protocol),
			"Only OPC UA servers have certificates.")
	case module.Status.ServerCertificate == nil:
		return nil, frontend.NewError("the server of "+name+" has not presented a certificate yet",
			"Find out why with: kubectl fieldplane device doctor "+name)
	}
	return module, nil
}

// trustedThumbprint returns the thumbprint in the specification, in the notation of the status: lower case without colons.
func trustedThumbprint(module *v1alpha1.IOModule) string {
	return strings.ToLower(strings.ReplaceAll(module.Spec.OPCUA.TrustedThumbprint, ":", ""))
}

// print shows the certificate, and a warning if it has changed.
func (c *trustCommand) print(module *v1alpha1.IOModule, certificate *v1alpha1.ServerCertificate) {
	expires := "unknown"
	if certificate.ExpiresAt != nil {
		expires = certificate.ExpiresAt.UTC().Format(time.DateOnly)
		if certificate.ExpiresAt.Time.Before(c.Clock.Now()) {
			expires += " (expired)"
		}
	}
	fmt.Fprintf(c.Preview(c.yes), "Endpoint:   %s\nSubject:    %s\nExpires:    %s\nSHA-256:    %s\n",
		frontend.Clean(module.Spec.OPCUA.Endpoint), frontend.OrUnknown(certificate.Subject), expires,
		frontend.Clean(certificate.Thumbprint))
	trusted := trustedThumbprint(module)
	// The status has a SHA-256 thumbprint, but the spec may have a shorter SHA-1 thumbprint. The two cannot be compared, so in that
	// case the IOModule's reason shows whether the certificate has changed.
	changed := trusted != certificate.Thumbprint
	if len(trusted) != len(certificate.Thumbprint) {
		changed = trusted != "" && module.Status.Reason == string(driver.ReasonCertificateUntrusted)
	}
	if changed {
		c.Warn("the certificate has changed. Until now, %s has trusted %s.", c.module, trusted)
		c.Warn("continue only if you know why, for example because the device was replaced.")
	}
}
