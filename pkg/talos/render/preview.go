package render

import (
	"crypto/ed25519"
	"crypto/rand"
	stdx509 "crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"math/big"
	"regexp"
	"slices"
	"strings"

	"github.com/siderolabs/crypto/x509"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/siderolabs/talos/pkg/machinery/constants"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/setting"
)

// PreviewResult has the values that are checked before a cluster or a machine is stored.
type PreviewResult struct {
	Summary
	// Config has placeholders for the values of the bundle. It contains those from other Secrets.
	Config []byte
	Claims []Claim
	// MACs are the addresses by which the configuration selects links, in lower case.
	MACs []string
}

// Preview renders a configuration without the cluster's bundle. It leaves out patches whose Secret is not available.
// During a Kubernetes upgrade, the result has the final versions.
func Preview(in Input) (PreviewResult, error) {
	patches := availablePatches(in)
	cluster := AfterUpgrade(in.Cluster, in.Cluster.Spec.KubernetesVersion)
	result, err := render(Input{Cluster: cluster, Machine: in.Machine, Secrets: in.Secrets, Bundle: placeholderBundle()}, patches)
	if err != nil {
		return PreviewResult{}, err
	}
	config := result.config
	return PreviewResult{Summary: Summarize(config), Config: config, Claims: ClaimsOf(config), MACs: selectedMACs(config)}, nil
}

// availablePatches returns the patches of a machine, without those whose Secret is not available.
func availablePatches(in Input) []Patch {
	return slices.DeleteFunc(PatchesOf(in.Cluster, in.Machine), func(patch Patch) bool { return patch.Text(in.Secrets) == nil })
}

const placeholder = "<from the bundle>"

// placeholderBundle returns a bundle that protects nothing. Its values are well-formed, because the machinery validates them.
func placeholderBundle() *secrets.Bundle {
	secret := base64.StdEncoding.EncodeToString(make([]byte, constants.DefaultClusterSecretSize))
	// These calls cannot fail with a valid key.
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	keyDER, _ := stdx509.MarshalPKCS8PrivateKey(key)
	template := &stdx509.Certificate{SerialNumber: big.NewInt(1)}
	certificateDER, _ := stdx509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	pair := func() *x509.PEMEncodedCertificateAndKey {
		return &x509.PEMEncodedCertificateAndKey{
			Crt: pem.EncodeToMemory(&pem.Block{Type: x509.PEMTypeCertificate, Bytes: certificateDER}),
			Key: pem.EncodeToMemory(&pem.Block{Type: x509.PEMTypeEd25519Private, Bytes: keyDER}),
		}
	}
	return &secrets.Bundle{
		Clock:      secrets.NewClock(),
		Cluster:    &secrets.Cluster{ID: placeholder, Secret: secret},
		Secrets:    &secrets.Secrets{BootstrapToken: placeholder, SecretboxEncryptionSecret: secret},
		TrustdInfo: &secrets.TrustdInfo{Token: placeholder},
		Certs: &secrets.Certs{
			Etcd: pair(), K8s: pair(), K8sAggregator: pair(), OS: pair(), K8sServiceAccount: &x509.PEMEncodedKey{Key: pair().Key},
		},
	}
}

// ExampleMachine returns a machine without settings of its own. Its preview shows what new machines of a role get.
func ExampleMachine(role v1alpha1.MachineRole) *v1alpha1.TalosMachine {
	return &v1alpha1.TalosMachine{Spec: v1alpha1.TalosMachineSpec{Role: role, Install: ExampleInstall()}}
}

// ExampleInstall returns a placeholder for a disk that an approver has not chosen yet. No patch has its path by chance.
func ExampleInstall() *v1alpha1.MachineInstall {
	return &v1alpha1.MachineInstall{Disk: "/dev/approved"}
}

var (
	// macField matches the paths of fields that select a link by its MAC address, and macValue one complete address in them.
	macField = regexp.MustCompile(`\.(deviceSelector|deviceSelectors\[\])\.(hardwareAddr|permanentAddr)$`)
	macValue = regexp.MustCompile(`^([0-9a-f]{2}(?::[0-9a-f]{2}){5})$`)
	// macExpression matches a selector such as mac(link.permanent_addr) == "00:11:22:33:44:55".
	macExpression = regexp.MustCompile(`^mac\(link\.(?:permanent|hardware)_addr\) *== *["']([0-9a-f:]{17})["']$`)
)

// selectedMACs returns the addresses of selectors that match exactly one MAC address.
func selectedMACs(config []byte) []string {
	settings, _ := setting.List(config)
	var out []string
	for _, s := range settings {
		pattern := macExpression
		if macField.MatchString(s.Path) {
			pattern = macValue
		}
		if match := pattern.FindStringSubmatch(strings.ToLower(strings.TrimSpace(s.Value))); match != nil {
			out = append(out, match[1])
		}
	}
	return out
}
