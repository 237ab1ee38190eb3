package discovery

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// If a machine is in the ranges of two namespaces, the first one that registers it keeps it. The informer may not have the latest machines
// yet, so each sweep reads all names from the API before its first creation.

const (
	// lateCreation is the time in which a creation without a response may still take effect.
	lateCreation = 2 * time.Minute
	// namesPage is the number of machines in one list request.
	namesPage = 500
)

// creations records the requests to create a TalosMachine that got no response, by the machine's UUID.
type creations struct {
	mu   sync.Mutex
	open map[string]openCreation
}

type openCreation struct {
	namespace string
	at        time.Time
}

func newCreations() *creations { return &creations{open: make(map[string]openCreation)} }

func (c *creations) add(uuid, namespace string, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.open, func(_ string, creation openCreation) bool { return now.Sub(creation.at) > lateCreation })
	c.open[uuid] = openCreation{namespace: namespace, at: now}
}

// pendingInOtherNamespace reports whether a creation of that name in another namespace may still take effect.
func (c *creations) pendingInOtherNamespace(uuid, namespace string, now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	creation, ok := c.open[uuid]
	mayTakeEffect := ok && now.Sub(creation.at) <= lateCreation
	return mayTakeEffect && creation.namespace != namespace
}

// nameCache has the names of the machines in all other namespaces. A sweep reads them at most once.
type nameCache struct {
	// lock protects names. It is a channel, so that a caller can stop waiting when its context ends.
	lock  chan struct{}
	names map[string]bool
}

func newNameCache() *nameCache { return &nameCache{lock: make(chan struct{}, 1)} }

// existsInOtherNamespace reports whether another namespace has a machine with that UUID.
func (s *sweep) existsInOtherNamespace(ctx context.Context, uuid string) (bool, error) {
	if s.cachedInOtherNamespace(uuid) {
		return true, nil
	}
	select {
	case s.otherNames.lock <- struct{}{}:
		defer func() { <-s.otherNames.lock }()
	case <-ctx.Done():
		return false, fmt.Errorf("names of all machines: %w", ctx.Err())
	}
	if s.otherNames.names == nil {
		names, err := s.listOtherNames(ctx)
		if err != nil {
			return false, fmt.Errorf("names of all machines: %w", err)
		}
		s.otherNames.names = names
	}
	return s.otherNames.names[uuid], nil
}

// cachedInOtherNamespace reports whether the informer has a machine with that UUID in another namespace.
func (s *sweep) cachedInOtherNamespace(uuid string) bool {
	inOtherNamespace := func(machine *v1alpha1.TalosMachine) bool { return machine.Namespace != s.cluster.Namespace }
	return slices.ContainsFunc(s.indexed(byName, uuid), inOtherNamespace)
}

func (s *sweep) listOtherNames(ctx context.Context) (map[string]bool, error) {
	names := make(map[string]bool)
	options := metav1.ListOptions{Limit: namesPage}
	for {
		page, err := s.Client.TalosV1alpha1().TalosMachines(metav1.NamespaceAll).List(ctx, options)
		if err != nil {
			return nil, err
		}
		for i := range page.Items {
			if machine := &page.Items[i]; machine.Namespace != s.cluster.Namespace {
				names[machine.Name] = true
			}
		}
		if page.Continue == "" {
			return names, nil
		}
		options.Continue = page.Continue
	}
}
