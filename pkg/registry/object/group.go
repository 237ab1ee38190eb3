package object

import (
	"github.com/siderolabs/gen/xslices"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/registry/generic"
	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/utils/clock"
)

// Group collects the stores of an API group.
type Group struct {
	Scheme  *runtime.Scheme
	Options generic.RESTOptionsGetter
	Clock   clock.WithTicker
	// Served has the storage of each installed resource and subresource, by path.
	Served map[string]rest.Storage
}

// NewGroup returns a group without kinds.
func NewGroup(scheme *runtime.Scheme, options generic.RESTOptionsGetter, clock clock.WithTicker) Group {
	return Group{Scheme: scheme, Options: options, Clock: clock, Served: map[string]rest.Storage{}}
}

// Install opens the store of a kind and adds it to a group, with a status subresource if the kind has a status. It sets the kind's
// Strategy.
func Install[T Object, Spec, Status any](group Group, kind Kind, of SpecStatus[T, Spec, Status]) error {
	versions := xslices.Map(group.Scheme.PrioritizedVersionsForGroup(kind.Resource.Group), schema.GroupVersion.String)
	kind.Strategy = Main[T, Spec, Status]{Strategy: NewStrategy(group.Scheme), ResetStatus: ResetStatus{Versions: versions}, Parts: of}
	store, err := NewREST(kind, group.Options)
	if err != nil {
		return err
	}
	group.Served[kind.Resource.Resource] = store
	if of.Conditions != nil {
		status := StatusOnly[T, Spec, Status]{Strategy: NewStrategy(group.Scheme), Parts: of}
		group.Served[kind.Resource.Resource+"/status"] = NewSubresource(store, status, versions, []any{"status"})
	}
	return nil
}
