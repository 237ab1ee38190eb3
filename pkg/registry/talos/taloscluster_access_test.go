package talos

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/audit"
	"k8s.io/apiserver/pkg/authentication/user"
	genericapirequest "k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/client-go/util/cert"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/talos/access"
)

// recordingIssuer keeps its requests, and the records of the journal.
type recordingIssuer struct {
	certificate string
	requests    []access.Request
	records     []*physical.JournalRecord
}

func (r *recordingIssuer) Record(records ...*physical.JournalRecord) {
	r.records = append(r.records, records...)
}

func (r *recordingIssuer) Issue(_ context.Context, request access.Request) (talos.AccessRequestStatus, error) {
	r.requests = append(r.requests, request)
	if request.DryRun {
		return talos.AccessRequestStatus{}, nil
	}
	return talos.AccessRequestStatus{Certificate: r.certificate}, nil
}

// requestAccess sends a request, and returns what the issuer got. A spec without a key gets a new one.
func requestAccess(
	t *testing.T, subresource, caller string, spec talos.AccessRequestSpec, admit rest.ValidateObjectFunc,
) ([]access.Request, error) {
	t.Helper()
	if spec.PublicKey == "" {
		key, err := access.NewKey()
		require.NoError(t, err)
		spec.PublicKey = string(key.PublicPEM)
	}
	issuer := &recordingIssuer{}
	ctx := genericapirequest.WithUser(t.Context(), &user.DefaultInfo{Name: caller, Groups: []string{user.SystemPrivilegedGroup}})
	storage := &Access{subresource: subresource, issuer: issuer, journal: issuer}
	_, err := storage.Create(ctx, "plant", &talos.AccessRequest{Spec: spec}, admit, &metav1.CreateOptions{})
	return issuer.requests, err
}

// Req: L-04
func TestCertificateHasCallersNameWithoutGroups(t *testing.T) {
	for subresource, groups := range map[string][]string{"kubeconfig": nil, "talosconfig": {"os:reader"}} {
		for _, name := range []string{"alice", "admin", "Jürgen Roth", "https://id.example#" + strings.Repeat("7", 64), "oidc:system:a"} {
			issued, err := requestAccess(t, subresource, name, talos.AccessRequestSpec{}, rest.ValidateAllObjectFunc)
			require.NoError(t, err)
			require.Len(t, issued, 1)
			assert.Equal(t, access.Subject{Name: name, Groups: groups}, issued[0].Subject)
			assert.Equal(t, time.Hour, issued[0].Lifetime)
		}
	}
}

// Req: L-04
func TestReservedNamesGetNoCertificate(t *testing.T) {
	names := []string{"", strings.Repeat("a", maxNameBytes+1), "alice\x00", "al\xffice", "alice ", "alice\nbob"}
	for _, reserved := range []string{
		"system:serviceaccount:kube-system:default", "system:anonymous", "system:node:a", "system:kube-scheduler", access.ServerUser,
		"talos:admin", "apiserver-kubelet-client", "kube-apiserver", "front-proxy-client",
	} {
		for _, padding := range []string{"", " ", "\t", "\r\n", "\u00a0", "\u200b", "\ufeff", "\x00"} {
			names = append(names, padding+reserved, reserved+padding, padding+strings.ToUpper(reserved))
		}
	}
	for _, subresource := range []string{"kubeconfig", "talosconfig"} {
		for _, name := range names {
			issued, err := requestAccess(t, subresource, name, talos.AccessRequestSpec{}, rest.ValidateAllObjectFunc)
			assert.True(t, apierrors.IsForbidden(err) && apierrors.HasStatusCause(err, talos.CauseUserRefused), "%q: %v", name, err)
			assert.Empty(t, issued, "%q", name)
		}
	}
}

// Req: L-04
func TestCertificatesLastAtMostEightHours(t *testing.T) {
	const shortest, longest = talos.MinAccessSeconds, talos.MaxAccessSeconds
	for seconds, valid := range map[int32]bool{0: false, shortest - 1: false, shortest: true, longest: true, longest + 1: false} {
		spec := talos.AccessRequestSpec{ExpirationSeconds: &seconds}
		issued, err := requestAccess(t, "kubeconfig", "alice", spec, rest.ValidateAllObjectFunc)
		if valid {
			require.NoError(t, err)
			assert.Equal(t, time.Duration(seconds)*time.Second, issued[0].Lifetime)
			continue
		}
		assert.ErrorContains(t, err, "spec.expirationSeconds")
		assert.Empty(t, issued)
	}
}

func TestInvalidAccessRequestsNameTheField(t *testing.T) {
	key, err := access.NewKey()
	require.NoError(t, err)
	for want, spec := range map[string]talos.AccessRequestSpec{
		"spec.publicKey: Invalid":     {PublicKey: string(key.PrivatePEM)},
		"spec.publicKey: Too long":    {PublicKey: string(key.PublicPEM) + strings.Repeat(" ", 4096)},
		"spec.groups: Too many":       {Groups: slices.Repeat([]string{"os:reader"}, 17)},
		"spec.groups[0]: Invalid":     {Groups: []string{""}},
		"spec.groups[1]: Invalid":     {Groups: []string{"os:reader", " os:admin"}},
		"spec.groups[0]: Unsupported": {Groups: []string{"admin"}},
	} {
		issued, err := requestAccess(t, "talosconfig", "alice", spec, rest.ValidateAllObjectFunc)
		require.True(t, apierrors.IsInvalid(err), "%s: %v", want, err)
		assert.ErrorContains(t, err, want)
		assert.NotContains(t, err.Error(), "BEGIN")
		assert.Empty(t, issued)
	}
}

func TestAdmissionDecidesBeforeSigning(t *testing.T) {
	refusal := errors.New("refused")
	issued, err := requestAccess(t, "talosconfig", "alice", talos.AccessRequestSpec{}, func(_ context.Context, obj runtime.Object) error {
		assert.Equal(t, []string{"os:reader"}, obj.(*talos.AccessRequest).Spec.Groups, "policies see the defaults")
		return refusal
	})
	assert.Equal(t, refusal, err)
	assert.Empty(t, issued)
}

// Req: R-04
func TestCertificatesAreRecordedWithoutKeys(t *testing.T) {
	key, err := access.NewKey()
	require.NoError(t, err)
	certificate, _, err := cert.GenerateSelfSignedCertKey("alice", nil, nil)
	require.NoError(t, err)
	issuer := &recordingIssuer{certificate: string(certificate)}
	storage := &Access{subresource: talos.SubresourceTalosconfig, issuer: issuer, journal: issuer}
	ctx := genericapirequest.WithUser(genericapirequest.WithNamespace(t.Context(), "site-a"), &user.DefaultInfo{Name: "alice"})
	ctx = audit.WithAuditContext(ctx)
	forbid := func(context.Context, runtime.Object) error {
		return apierrors.NewForbidden(talos.Resource("talosclusters"), "plant", assert.AnError)
	}
	for _, dryRun := range [][]string{{metav1.DryRunAll}, nil} {
		for _, admit := range []rest.ValidateObjectFunc{forbid, rest.ValidateAllObjectFunc} {
			request := &talos.AccessRequest{Spec: talos.AccessRequestSpec{PublicKey: string(key.PublicPEM)}}
			_, _ = storage.Create(ctx, "plant", request, admit, &metav1.CreateOptions{DryRun: dryRun})
		}
	}

	issued, err := cert.ParseCertsPEM(certificate)
	require.NoError(t, err)
	refused := physical.JournalRecord{
		ObjectMeta: metav1.ObjectMeta{Namespace: "site-a"}, Object: &physical.RecordObject{Kind: "TalosCluster", Name: "plant"},
		Type: physical.RecordCredential, Action: "Talosconfig", Actor: "alice", Outcome: "Refused", Message: "groups: os:reader",
	}
	done := refused
	done.Outcome = "Done"
	done.Until = &metav1.MicroTime{Time: issued[0].NotAfter}
	done.CorrelationID = issued[0].SerialNumber.Text(16)
	assert.Equal(t, []*physical.JournalRecord{&refused, &done}, issuer.records)
	assert.Equal(t, map[string]string{auditKey: `groups ["os:reader"] for 3600 seconds`}, audit.AuditContextFrom(ctx).GetEventAnnotations())
}
