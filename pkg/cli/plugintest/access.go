package plugintest

import (
	"time"

	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/access"
	"github.com/fieldplane/fieldplane/pkg/talos/render"
)

// handleAccess signs an AccessRequest for the user alice.
func handleAccess(action clienttesting.Action) (bool, runtime.Object, error) {
	request, ok := action.(clienttesting.CreateAction).GetObject().(*v1alpha1.AccessRequest)
	if !ok {
		return false, nil, nil
	}
	data, err := Bundle()
	if err != nil {
		return true, nil, err
	}
	bundle, err := render.ParseBundle(data)
	if err != nil {
		return true, nil, err
	}
	authority, err := access.KubernetesCA(bundle)
	if err != nil {
		return true, nil, err
	}
	key, err := access.ParsePublicKey([]byte(request.Spec.PublicKey))
	if err != nil {
		return true, nil, err
	}
	lifetime := time.Duration(*request.Spec.ExpirationSeconds) * time.Second
	certificate, err := authority.Sign(key, access.Subject{Name: "alice", Groups: request.Spec.Groups}, Now(), lifetime)
	if err != nil {
		return true, nil, err
	}
	endpoint := "https://192.0.2.10:6443"
	if action.GetSubresource() == v1alpha1.SubresourceTalosconfig {
		endpoint = "192.0.2.10"
	}
	return true, &v1alpha1.AccessRequest{Status: v1alpha1.AccessRequestStatus{
		Certificate:          string(access.CertificatePEM(certificate)),
		CertificateAuthority: string(authority.PEM()),
		Endpoints:            []string{endpoint},
	}}, nil
}
