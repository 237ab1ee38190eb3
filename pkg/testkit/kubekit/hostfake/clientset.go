// Package hostfake extends package corefake to a kubernetes.Interface, such as an informer factory needs.
package hostfake

import (
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes"
	policyv1client "k8s.io/client-go/kubernetes/typed/policy/v1"
	fakepolicyv1 "k8s.io/client-go/kubernetes/typed/policy/v1/fake"

	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit/corefake"
)

// Clientset has the core, RBAC and policy groups. The methods for all other groups panic.
type Clientset struct {
	*corefake.Clientset
	otherGroups
}

// otherGroups adds a level of embedding, so that the methods of corefake take precedence.
type otherGroups struct{ kubernetes.Interface }

// New returns a clientset that has the given objects.
func New(objects ...runtime.Object) *Clientset {
	return &Clientset{Clientset: corefake.New(objects...)}
}

// PolicyV1 returns the client of the policy group.
func (c *Clientset) PolicyV1() policyv1client.PolicyV1Interface {
	return &fakepolicyv1.FakePolicyV1{Fake: &c.Fake}
}

// IsWatchListSemanticsUnSupported makes informers begin with a list, because the watches of a fake send no bookmark.
func (c *Clientset) IsWatchListSemanticsUnSupported() bool { return true }
