package talos

import (
	"cmp"
	"context"
	"crypto"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/role"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/operation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/apiserver/pkg/audit"
	genericapirequest "k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/apiserver/pkg/util/dryrun"
	"k8s.io/apiserver/pkg/warning"
	"k8s.io/client-go/util/cert"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/journal"
	"github.com/fieldplane/fieldplane/pkg/journal/records"
	"github.com/fieldplane/fieldplane/pkg/registry/object"
	"github.com/fieldplane/fieldplane/pkg/talos/access"
)

const (
	// maxNameBytes limits the user and each group of a certificate. Names from OIDC contain the URL of their issuer.
	maxNameBytes = 256
	// auditKey is the annotation of the audit event that describes the certificate.
	auditKey = "talos.fieldplane.dev/certificate"
)

var nameRule = fmt.Sprintf("must have 1 to %d bytes of printable characters, and no space at its ends", maxNameBytes)

// Issuer signs certificates with the CAs of clusters.
type Issuer interface {
	Issue(ctx context.Context, request access.Request) (v1alpha1.AccessRequestStatus, error)
}

// Access serves talosclusters/kubeconfig or talosclusters/talosconfig. POST returns a client certificate in the name of the caller.
// The admission plugin PermissionRules decides who gets groups.
type Access struct {
	object.NoDestroy
	subresource string
	issuer      Issuer
	journal     journal.Recorder
}

var _ rest.NamedCreater = &Access{}

// New returns an empty request.
func (*Access) New() runtime.Object { return &v1alpha1.AccessRequest{} }

// Create checks the request and returns it with the certificate.
func (a *Access) Create(
	ctx context.Context, name string, obj runtime.Object, validate rest.ValidateObjectFunc, options *metav1.CreateOptions,
) (runtime.Object, error) {
	request, err := object.Request[*v1alpha1.AccessRequest]("AccessRequest", name, obj)
	if err != nil {
		return nil, err
	}
	user := object.UserName(ctx)
	if err := checkUser(user); err != nil {
		refusal := apierrors.NewForbidden(v1alpha1.Resource("talosclusters"), name, err)
		refusal.ErrStatus.Details.Causes = []metav1.StatusCause{{Type: v1alpha1.CauseUserRefused}}
		return nil, refusal
	}
	namespace := genericapirequest.NamespaceValue(ctx)
	response := &v1alpha1.AccessRequest{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name}, Spec: a.withDefaults(request.Spec)}
	spec := response.Spec
	key, errs := a.check(ctx, spec)
	if len(errs) > 0 {
		return nil, apierrors.NewInvalid(v1alpha1.Kind("AccessRequest"), name, errs)
	}
	if err := validate(ctx, response.DeepCopy()); err != nil {
		if apierrors.IsForbidden(err) && !dryrun.IsDryRun(options.DryRun) {
			a.record(user, response)
		}
		return nil, err
	}

	status, err := a.issuer.Issue(ctx, access.Request{
		Namespace:   namespace,
		Cluster:     name,
		Subresource: a.subresource,
		Key:         key,
		Subject:     access.Subject{Name: user, Groups: spec.Groups},
		Lifetime:    time.Duration(*spec.ExpirationSeconds) * time.Second,
		DryRun:      dryrun.IsDryRun(options.DryRun),
	})
	if err != nil {
		return nil, err
	}
	response.Status = status
	if status.Certificate != "" {
		a.record(user, response)
		warning.AddWarning(ctx, "", "the certificate cannot be revoked. Keep its key secret until it expires.")
		audit.AddAuditAnnotation(ctx, auditKey, fmt.Sprintf("groups %q for %d seconds", spec.Groups, *spec.ExpirationSeconds))
	}
	return response, nil
}

// record writes a journal record for a request. A request without a certificate counts as refused.
func (a *Access) record(user string, request *v1alpha1.AccessRequest) {
	r := &physical.JournalRecord{
		Type: physical.RecordCredential, Action: physical.ActionKubeconfig, Actor: user, Outcome: records.OutcomeRefused,
		Message: "groups: " + cmp.Or(strings.Join(request.Spec.Groups, ", "), "none"),
	}
	if a.subresource == v1alpha1.SubresourceTalosconfig {
		r.Action = physical.ActionTalosconfig
	}
	if request.Status.Certificate != "" {
		r.Outcome = records.OutcomeDone
	}
	if issued, err := cert.ParseCertsPEM([]byte(request.Status.Certificate)); err == nil {
		r.Until = &metav1.MicroTime{Time: issued[0].NotAfter}
		r.CorrelationID = issued[0].SerialNumber.Text(16)
	}
	// Pass a zero time, so that the journal sets the current one.
	a.journal.Record(records.Complete(records.For(&v1alpha1.TalosCluster{ObjectMeta: request.ObjectMeta}), time.Time{}, r)...)
}

func (a *Access) withDefaults(spec v1alpha1.AccessRequestSpec) v1alpha1.AccessRequestSpec {
	if spec.ExpirationSeconds == nil {
		spec.ExpirationSeconds = new(int32(v1alpha1.DefaultAccessSeconds))
	}
	if len(spec.Groups) == 0 && a.subresource == v1alpha1.SubresourceTalosconfig {
		spec.Groups = []string{v1alpha1.DefaultTalosRole}
	}
	return spec
}

// check validates a request and returns its key.
func (a *Access) check(ctx context.Context, spec v1alpha1.AccessRequestSpec) (crypto.PublicKey, field.ErrorList) {
	path := field.NewPath("spec")
	// Call the generated validation here, because the library runs it only for objects that it stores.
	errs := v1alpha1.Validate_AccessRequestSpec(ctx, operation.Operation{Type: operation.Create}, path, &spec, nil)
	if len(errs) > 0 {
		return nil, errs
	}
	key, err := access.ParsePublicKey([]byte(spec.PublicKey))
	if err != nil {
		errs = append(errs, field.Invalid(path.Child("publicKey"), field.OmitValueType{}, err.Error()))
	}
	for i, group := range spec.Groups {
		switch {
		case !isPlain(group):
			errs = append(errs, field.Invalid(path.Child("groups").Index(i), field.OmitValueType{}, nameRule))
		case a.subresource == v1alpha1.SubresourceTalosconfig && !role.All.Includes(role.Role(group)):
			errs = append(errs, field.NotSupported(path.Child("groups").Index(i), group, role.All.Strings()))
		}
	}
	return key, errs
}

// checkUser returns an error if no certificate may have this name.
func checkUser(name string) error {
	lower := strings.ToLower(name)
	// These names are reserved, because Talos gives them to its own clients, and add-ons bind roles to them.
	components := []string{constants.KubernetesAPIServerKubeletClientCommonName, "kube-apiserver", "front-proxy-client"}
	switch {
	// Refuse names such as "admin ". Aggregated servers get the name in an HTTP header, which drops the space, so they would see "admin".
	case !isPlain(name):
		return fmt.Errorf("your user name %s", nameRule)
	// Refuse reserved names, including those of service accounts. Users who may edit a namespace of the host cluster can act as its
	// service accounts, and the Talos cluster may grant permissions to the same names.
	case strings.HasPrefix(lower, "system:"), strings.HasPrefix(lower, "talos:"), slices.Contains(components, lower):
		return fmt.Errorf("user %q gets no certificate: the name is reserved for Kubernetes or Talos. Use a personal account", name)
	}
	return nil
}

// isPlain reports whether a name follows nameRule.
func isPlain(name string) bool {
	if name == "" || len(name) > maxNameBytes {
		return false
	}
	printable := utf8.ValidString(name) && !strings.ContainsFunc(name, func(r rune) bool { return !unicode.IsPrint(r) })
	return printable && name == strings.TrimSpace(name)
}
