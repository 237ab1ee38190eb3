package apiserver

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/siderolabs/gen/xslices"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	applymetav1 "k8s.io/client-go/applyconfigurations/meta/v1"
	"k8s.io/client-go/kubernetes"
	apiregistrationv1 "k8s.io/kube-aggregator/pkg/apis/apiregistration/v1"
	"k8s.io/kube-aggregator/pkg/apis/apiregistration/v1/helper"
	applyv1 "k8s.io/kube-aggregator/pkg/client/applyconfiguration/apiregistration/v1"
	apiregistrationclient "k8s.io/kube-aggregator/pkg/client/clientset_generated/clientset/typed/apiregistration/v1"
	"k8s.io/utils/clock"

	physicalv1alpha1 "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talosv1alpha1 "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/physical/activeunits"
)

const (
	// readyAtAnnotation contains the time at which a ready server last wrote the APIService. A change makes the aggregator check the server
	// immediately; otherwise it could take 30 s.
	readyAtAnnotation = "fieldplane.dev/ready-at"
	// unconfirmedAnnotation marks an APIService that has never been available.
	unconfirmedAnnotation = "fieldplane.dev/unconfirmed"
	// ownerRole is the ClusterRole that owns the APIServices, so that they are deleted with the manifests. An object in a namespace
	// cannot own them.
	ownerRole = "fieldplane-apiserver"

	// confirmTimeout is the time in which a new APIService must become available. Otherwise the server deletes it.
	confirmTimeout = time.Minute
	// registerAgainAfter is the time until the server creates that APIService again.
	registerAgainAfter = 5 * time.Minute
)

// APIServiceNames returns the names of the APIServices that register the groups in the host cluster.
func APIServiceNames() []string {
	return []string{
		physicalv1alpha1.SchemeGroupVersion.Version + "." + physicalv1alpha1.GroupName,
		talosv1alpha1.SchemeGroupVersion.Version + "." + talosv1alpha1.GroupName,
	}
}

// Registration creates and updates the APIServices, which make the kube-apiserver (the aggregator) forward requests to this server.
//
// While any APIService is unavailable, Kubernetes cannot finish the deletion of any namespace. A failed installation of fieldplane must
// not harm the host cluster in this way. So the APIServices are not in the manifests. The server creates them when it is ready, and
// deletes (withdraws) them again if the aggregator never reaches the server, for example because of a firewall.
type Registration struct {
	Host        kubernetes.Interface
	APIServices apiregistrationclient.APIServiceInterface
	// Namespace and ServiceName name the server's Service.
	Namespace, ServiceName string
	// CABundle returns the CAs that the aggregator must trust.
	CABundle func() []byte
	Clock    clock.PassiveClock
}

// apiServiceState is what this process remembers about an APIService.
//
// An APIService goes through these stages:
//
//	missing      the server creates it as unconfirmed
//	unconfirmed  it becomes confirmed when it is Available or a Unit is active; otherwise it is withdrawn after confirmTimeout
//	withdrawn    the server has deleted it, and creates it again after registerAgainAfter
//	confirmed    it stays, even if it becomes unavailable
type apiServiceState struct {
	name string
	// announced is true after this process has written readyAtAnnotation.
	announced bool
	// unconfirmedSince is when this process created the APIService or first saw it unconfirmed. It is zero in the other stages.
	unconfirmedSince time.Time
	// seenUnconfirmed is true if the APIService existed and was unconfirmed at the last check. If it is missing at the next check, this
	// process concludes that another replica has withdrawn it.
	seenUnconfirmed bool
	// registerAt is the earliest time at which the APIService is created again.
	registerAt time.Time
}

// noteWithdrawal enters the stage "withdrawn", in which this process does not create the APIService for registerAgainAfter.
func (s *apiServiceState) noteWithdrawal(now time.Time) {
	s.seenUnconfirmed = false
	s.unconfirmedSince = time.Time{}
	s.registerAt = now.Add(registerAgainAfter)
}

func newAPIServiceStates() []*apiServiceState {
	return xslices.Map(APIServiceNames(), func(name string) *apiServiceState { return &apiServiceState{name: name} })
}

// sync brings all APIServices up to date.
func (r Registration) sync(ctx context.Context, states []*apiServiceState) error {
	service, err := r.Host.CoreV1().Services(r.Namespace).Get(ctx, r.ServiceName, metav1.GetOptions{})
	if err != nil {
		return err
	}
	httpsIndex := slices.IndexFunc(service.Spec.Ports, func(port corev1.ServicePort) bool { return port.Name == "https" })
	if httpsIndex < 0 {
		return fmt.Errorf("spec.ports of Service %s/%s needs a port with the name https", r.Namespace, r.ServiceName)
	}
	owner, err := r.Host.RbacV1().ClusterRoles().Get(ctx, ownerRole, metav1.GetOptions{})
	if err != nil {
		return err
	}
	var errs []error
	for _, state := range states {
		if err := r.syncAPIService(ctx, state, service.Spec.Ports[httpsIndex].Port, owner.UID); err != nil {
			errs = append(errs, fmt.Errorf("APIService %s: %w", state.name, err))
		}
	}
	return errors.Join(errs...)
}

// syncAPIService creates or updates one APIService. A new one is unconfirmed until the aggregator has reached the server through it.
// If that takes longer than confirmTimeout, the server withdraws the APIService, so that namespaces can be deleted again.
func (r Registration) syncAPIService(ctx context.Context, state *apiServiceState, port int32, owner types.UID) error {
	now := r.Clock.Now()
	current, err := r.APIServices.Get(ctx, state.name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return r.createWhenDue(ctx, state, port, owner, now)
	}
	if err != nil {
		return err
	}

	unconfirmed := !isConfirmed(current) && r.mayWithdraw(ctx)
	state.seenUnconfirmed = unconfirmed
	switch {
	case !unconfirmed:
		// Stop the timeout: a confirmed APIService is never withdrawn, even if it becomes unavailable. Without it, the host cluster would
		// delete namespaces and leave their objects in our store.
		state.unconfirmedSince = time.Time{}
	case state.unconfirmedSince.IsZero():
		// Start the timeout for the confirmation.
		state.unconfirmedSince = now
	case now.Sub(state.unconfirmedSince) >= confirmTimeout:
		return r.withdraw(ctx, state, current)
	}
	// Skip the write if it would change nothing. But each process writes at least once, because the new readyAtAnnotation makes the
	// aggregator notice immediately that a restarted server is back.
	annotationUpToDate := metav1.HasAnnotation(current.ObjectMeta, unconfirmedAnnotation) == unconfirmed
	unchanged := r.upToDate(current, port, owner) && annotationUpToDate
	if unchanged && state.announced {
		return nil
	}
	return r.applyAPIService(ctx, state, r.apiService(state.name, port, owner), unconfirmed, now)
}

// createWhenDue creates a missing APIService, unless it was withdrawn less than registerAgainAfter ago.
func (r Registration) createWhenDue(ctx context.Context, state *apiServiceState, port int32, owner types.UID, now time.Time) error {
	if state.seenUnconfirmed {
		// The APIService was unconfirmed and is gone now, so another replica has withdrawn it. Wait as that replica does.
		state.noteWithdrawal(now)
	}
	if now.Before(state.registerAt) {
		return nil
	}
	unconfirmed := r.mayWithdraw(ctx)
	state.unconfirmedSince = time.Time{}
	if unconfirmed {
		state.unconfirmedSince = now
	}
	return r.applyAPIService(ctx, state, r.apiService(state.name, port, owner), unconfirmed, now)
}

// applyAPIService adds the annotations to an APIService, and creates or updates it.
func (r Registration) applyAPIService(
	ctx context.Context, state *apiServiceState, desired *applyv1.APIServiceApplyConfiguration, unconfirmed bool, now time.Time,
) error {
	desired.WithAnnotations(map[string]string{
		readyAtAnnotation: now.UTC().Format(time.RFC3339Nano),
	})
	if unconfirmed {
		desired.WithAnnotations(map[string]string{unconfirmedAnnotation: "true"})
	}
	// Use server-side apply also for the creation, because RBAC can then restrict the server to these names. It cannot do that for POST.
	if _, err := r.APIServices.Apply(ctx, desired, metav1.ApplyOptions{FieldManager: ComponentName, Force: true}); err != nil {
		return err
	}
	state.announced = true
	return nil
}

// isConfirmed reports whether an APIService was confirmed earlier, or is available now.
func isConfirmed(current *apiregistrationv1.APIService) bool {
	confirmedEarlier := !metav1.HasAnnotation(current.ObjectMeta, unconfirmedAnnotation)
	return confirmedEarlier || helper.IsAPIServiceConditionTrue(current, apiregistrationv1.Available)
}

// mayWithdraw is false while Units are active. The APIService then counts as confirmed and stays, because users must be able to send HOLD
// as soon as the network allows it.
func (r Registration) mayWithdraw(ctx context.Context) bool {
	return !r.hasActiveUnits(ctx)
}

// hasActiveUnits reports whether a Unit may be active. A controller lists the active Units in a ConfigMap. A missing ConfigMap means that
// there are none. After any other error, the result is true, because keeping the APIService is the safe choice.
func (r Registration) hasActiveUnits(ctx context.Context) bool {
	list, err := r.Host.CoreV1().ConfigMaps(r.Namespace).Get(ctx, activeunits.ConfigMapName, metav1.GetOptions{})
	if err != nil {
		return !apierrors.IsNotFound(err)
	}
	return len(list.Data) > 0
}

// withdraw deletes an APIService through which the aggregator has never reached the server. It returns the reason as an error.
func (r Registration) withdraw(ctx context.Context, state *apiServiceState, current *apiregistrationv1.APIService) error {
	if err := r.APIServices.Delete(ctx, state.name, *metav1.NewRVDeletionPrecondition(current.ResourceVersion)); err != nil {
		return err
	}
	state.noteWithdrawal(r.Clock.Now())
	reason := "no status"
	if condition := helper.GetAPIServiceConditionByType(current, apiregistrationv1.Available); condition != nil {
		reason = condition.Message
	}
	return fmt.Errorf("deleted for %s, because the kube-apiserver does not reach this server; check firewalls and network policies: %s",
		registerAgainAfter, reason)
}

func (r Registration) upToDate(current *apiregistrationv1.APIService, port int32, owner types.UID) bool {
	service := &apiregistrationv1.ServiceReference{Namespace: r.Namespace, Name: r.ServiceName, Port: &port}
	owned := slices.ContainsFunc(current.OwnerReferences, func(reference metav1.OwnerReference) bool { return reference.UID == owner })
	verified := !current.Spec.InsecureSkipTLSVerify && bytes.Equal(current.Spec.CABundle, r.CABundle())
	reachesServer := verified && equality.Semantic.DeepEqual(current.Spec.Service, service)
	return owned && reachesServer
}

func (r Registration) apiService(name string, port int32, owner types.UID) *applyv1.APIServiceApplyConfiguration {
	version, group, _ := strings.Cut(name, ".")
	return applyv1.APIService(name).
		WithLabels(map[string]string{"app.kubernetes.io/part-of": "fieldplane"}).
		WithOwnerReferences(applymetav1.OwnerReference().
			WithAPIVersion(rbacv1.SchemeGroupVersion.String()).WithKind("ClusterRole").WithName(ownerRole).WithUID(owner)).
		WithSpec(applyv1.APIServiceSpec().
			WithGroup(group).WithGroupPriorityMinimum(1000).
			WithVersion(version).WithVersionPriority(15).
			WithService(applyv1.ServiceReference().WithNamespace(r.Namespace).WithName(r.ServiceName).WithPort(port)).
			WithCABundle(r.CABundle()...).
			WithInsecureSkipTLSVerify(false))
}
