package devices

import (
	"context"
	"crypto/sha1" //nolint:gosec // Many OPC UA servers show only the SHA-1 of a certificate.
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/frontend"
)

const clientCertificateLong = `Print the client certificate that a namespace's probes and runtimes use to connect to OPC UA servers.

Add it to the trusted clients of each server. It is created with the namespace's first OPC UA IOModule, even if its device does not respond.
The application URI and the thumbprints are printed to stderr. The command never reads the private key.`

const clientCertificateExample = `  # Show the certificate and its thumbprints
  kubectl fieldplane device client-certificate

  # Save it in the format that most servers import
  kubectl fieldplane device client-certificate -o der > fieldplane.der`

func newClientCertificateCommand(env connection.Environment) *cobra.Command {
	var output terminal.Output
	cmd := &cobra.Command{
		Use:               "client-certificate",
		Short:             "Print the certificate that OPC UA servers must trust",
		Long:              clientCertificateLong,
		Example:           clientCertificateExample,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case len(args) > 0:
				return frontend.NewError("client-certificate takes no arguments", "A namespace has one certificate. Choose it with -n.")
			case output.Format == "der" && env.Display().Draws:
				return frontend.NewError("a terminal cannot show DER", "Save it in a file: add > fieldplane.der")
			}
			target, err := env.Connect()
			if err != nil {
				return err
			}
			certificate, err := readClientCertificate(cmd.Context(), target)
			if err != nil {
				return err
			}
			return printClientCertificate(env, certificate, output)
		},
	}
	output.AddFlag(cmd, "pem", "der")
	return cmd
}

// readClientCertificate returns the published certificate. It has an application URI.
func readClientCertificate(ctx context.Context, target frontend.Target) (*x509.Certificate, error) {
	configMap, err := target.ConfigMaps.ConfigMaps(target.Namespace).Get(ctx, protocol.ClientCertificateName, metav1.GetOptions{})
	events := "kubectl -n " + target.Namespace + " events --types=Warning"
	switch {
	case apierrors.IsNotFound(err):
		return nil, frontend.NewError("namespace "+target.Namespace+" has no client certificate yet",
			"Create an IOModule for OPC UA first. If you have one, see: "+events)
	case err != nil:
		return nil, &frontend.Error{
			Problem: "cannot read the client certificate: " + frontend.Clean(err.Error()),
			Advice:  "It needs get on ConfigMap " + protocol.ClientCertificateName + ", as in the ClusterRole fieldplane-view.",
			Cause:   err,
		}
	}
	if block, _ := pem.Decode([]byte(configMap.Data[protocol.ClientCertificateKey])); block != nil {
		if certificate, err := x509.ParseCertificate(block.Bytes); err == nil && len(certificate.URIs) > 0 {
			return certificate, nil
		}
	}
	return nil, frontend.NewError("the client certificate of namespace "+target.Namespace+" is invalid", "Find out why with: "+events)
}

// clientCertificate is what the administrator of a server needs to know.
type clientCertificate struct {
	Subject        string    `json:"subject"`
	ApplicationURI string    `json:"applicationURI"`
	ExpiresAt      time.Time `json:"expiresAt"`
	SHA1           string    `json:"sha1"`
	SHA256         string    `json:"sha256"`
	PEM            string    `json:"pem"`
}

func printClientCertificate(env connection.Environment, certificate *x509.Certificate, output terminal.Output) error {
	shown := clientCertificate{
		Subject:        certificate.Subject.String(),
		ApplicationURI: certificate.URIs[0].String(),
		ExpiresAt:      certificate.NotAfter.UTC(),
		SHA1:           fmt.Sprintf("%x", sha1.Sum(certificate.Raw)), //nolint:gosec // Users compare it with what the server shows.
		SHA256:         fmt.Sprintf("%x", sha256.Sum256(certificate.Raw)),
		PEM:            string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate.Raw})),
	}
	if output.Structured() {
		return output.Print(env.Out, shown)
	}
	details := terminal.NewDetails()
	details.Add(terminal.Cells("Subject:", shown.Subject)...)
	details.Add(terminal.Cells("URI:", shown.ApplicationURI)...)
	details.Add(terminal.Cells("Expires:", shown.ExpiresAt.Format(time.DateOnly))...)
	details.Add(terminal.Cells("SHA-1:", shown.SHA1)...)
	details.Add(terminal.Cells("SHA-256:", shown.SHA256)...)
	details.Print(env.ErrOut)
	data := []byte(shown.PEM)
	if output.Format == "der" {
		data = certificate.Raw
	}
	_, err := terminal.Verbatim(env.Out).Write(data)
	return err
}
