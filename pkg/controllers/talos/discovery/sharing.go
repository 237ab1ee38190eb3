package discovery

import (
	"maps"
	"net/netip"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/notice"
	"github.com/fieldplane/fieldplane/pkg/controllers/talos/internal/machines"
	"github.com/fieldplane/fieldplane/pkg/util/panics"
)

// Two TalosMachines share hardware if they have the same serial number or MAC address, or the same UUID in another byte order. Such a value
// is a part of the identity. Usually both objects describe one machine, so the later one gets the condition SharesHardware.

// Indexes of the machines.
const (
	// byName finds machines in all namespaces by name, which is the UUID.
	byName = "discovery-name"
	// byPart finds the machines of a namespace by a part of their identity.
	byPart = "discovery-part"
)

// addIndexes adds the indexes, unless an earlier controller of this process did.
func addIndexes(informer cache.SharedIndexInformer) error {
	toAdd := cache.Indexers{
		byName: func(obj any) ([]string, error) {
			if machine, ok := obj.(*v1alpha1.TalosMachine); ok {
				return []string{machine.Name}, nil
			}
			return nil, nil
		},
		byPart: func(obj any) ([]string, error) {
			machine, ok := obj.(*v1alpha1.TalosMachine)
			if !ok {
				return nil, nil
			}
			// Ignore a panic here, because in an index it would crash the process. machineChanged calls parts too, and reports it.
			var keys []string
			_ = panics.Try(func() { keys = parts(machine) })
			return keys, nil
		},
	}

	for name := range informer.GetIndexer().GetIndexers() {
		delete(toAdd, name)
	}
	if len(toAdd) == 0 {
		return nil
	}
	return informer.AddIndexers(toAdd)
}

// parts returns the keys of a machine in the index byPart.
func parts(machine *v1alpha1.TalosMachine) []string {
	keys := machines.SharedParts(machine)
	for i := range keys {
		keys[i] = machine.Namespace + "/" + keys[i]
	}
	return keys
}

// machinesWithPart returns the machines with a part of an identity.
func (c *Controller) machinesWithPart(part string) []*v1alpha1.TalosMachine {
	return c.indexed(byPart, part)
}

func (c *Controller) indexed(index, key string) []*v1alpha1.TalosMachine {
	objects, err := c.Machines.GetIndexer().ByIndex(index, key)
	if err != nil {
		return nil // The index could not be added. Run reports that.
	}
	machines := make([]*v1alpha1.TalosMachine, 0, len(objects))
	for _, object := range objects {
		if machine, ok := object.(*v1alpha1.TalosMachine); ok {
			machines = append(machines, machine)
		}
	}
	return machines
}

// maxSharers is the number of machines with shared hardware after which the search stops. Hundreds may have the same serial number.
const maxSharers = 16

// sharers returns the earlier machines that share hardware with a machine. withPart finds machines by part.
func sharers(machine *v1alpha1.TalosMachine, withPart func(part string) []*v1alpha1.TalosMachine) []machines.Sharing {
	earlier := make(map[string]*v1alpha1.TalosMachine)
	for _, part := range parts(machine) {
		for _, other := range withPart(part) {
			if machines.Earlier(other, machine) {
				earlier[other.Name] = other
			}
		}
		if len(earlier) >= maxSharers {
			break
		}
	}
	earliest := slices.SortedFunc(maps.Values(earlier), machines.CompareRegistration)
	return machines.EarlierSharers(machine, earliest[:min(len(earliest), maxSharers)])
}

// sharing returns the hardware that a machine shares with earlier ones. It includes the machines of this sweep, which the informer may not
// have yet.
func (s *sweep) sharing(machine *v1alpha1.TalosMachine) []machines.Sharing {
	return sharers(machine, func(part string) []*v1alpha1.TalosMachine {
		known := s.machinesWithPart(part)
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, name := range s.byPart[part] {
			if written := s.storedMachines[name]; written != nil {
				known = append(known, written)
			}
		}
		return known
	})
}

// reportSharing reports the machines of this sweep that share hardware. It runs at the end of the sweep: machines that were created in the
// same second are ordered by name, so all names must be known.
func (s *sweep) reportSharing() {
	for machine, addr := range s.lowestAddresses() {
		if sharing := s.sharing(machine); len(sharing) > 0 {
			s.report(sharingFindingAt(addr, machine, sharing))
		}
	}
}

// lowestAddresses returns the lowest address of each machine of this sweep.
func (s *sweep) lowestAddresses() map[*v1alpha1.TalosMachine]netip.Addr {
	s.mu.Lock()
	defer s.mu.Unlock()
	at := make(map[*v1alpha1.TalosMachine]netip.Addr, len(s.machineAddresses))
	for name, addrs := range s.machineAddresses {
		if machine := s.lookUpLocked(name); machine != nil {
			at[machine] = slices.MinFunc(addrs, netip.Addr.Compare)
		}
	}
	return at
}

// setSharing sets or removes the condition SharesHardware.
func (c *Controller) setSharing(machine *v1alpha1.TalosMachine, sharing []machines.Sharing) {
	if len(sharing) == 0 {
		meta.RemoveStatusCondition(&machine.Status.Conditions, v1alpha1.ConditionSharesHardware)
		return
	}
	meta.SetStatusCondition(&machine.Status.Conditions, metav1.Condition{
		Type:   v1alpha1.ConditionSharesHardware,
		Status: metav1.ConditionTrue,
		Reason: v1alpha1.ReasonSharesHardware,
		// Without observedGeneration: the hardware does not depend on the spec.
		Message:            notice.Bounded(explainSharing(sharing)),
		LastTransitionTime: metav1.NewTime(c.Clock.Now()),
	})
}
