package protocol

import (
	"encoding/pem"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/driver/opcua"
)

// The client certificate identifies the probes and runtimes of a namespace to devices.
const (
	// ClientCertificateName is the name of its Secret, and of the ConfigMap with its public part.
	ClientCertificateName = "fieldplane-client-certificate"
	// ClientKeyPairKey is the key in the Secret. It has the certificate and the private key in PEM.
	ClientKeyPairKey = "opcua-application.pem"
	// ClientCertificateKey is the key in the ConfigMap. It has the certificate in PEM.
	ClientCertificateKey = "opcua-application.crt"
)

// UsesClientCertificate reports whether an IOModule's protocol has client certificates. It ignores the security settings, so that users can
// install the certificate on the device before they change them.
func UsesClientCertificate(module *v1alpha1.IOModule) bool { return module.Spec.OPCUA != nil }

// NewClientKeyPair returns a new value for ClientKeyPairKey. The certificate is self-signed, so that it outlasts the installation's CA.
func NewClientKeyPair(namespace string, now time.Time) ([]byte, error) {
	application, err := opcua.NewApplication("fieldplane "+namespace, "urn:fieldplane:"+namespace, now)
	if err != nil {
		return nil, err
	}
	return application.KeyPair(), nil
}

// ClientCertificate returns the value for ClientCertificateKey. Neither it nor the error contains a part of the private key.
func ClientCertificate(keyPair []byte) (string, error) {
	application, err := opcua.ParseApplication(keyPair)
	if err != nil {
		return "", err
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: application.Certificate()})), nil
}
