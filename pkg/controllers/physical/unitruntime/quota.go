package unitruntime

import (
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/controllers/internal/work"
	"github.com/fieldplane/fieldplane/pkg/isa88"
)

// An early standby runtime starts after only a few seconds without a response, for a Unit that cannot wait. These are the limits for such
// pods within quotaPeriod. Runtimes also stop responding because of overload, and more pods would add to it.
const (
	quotaPeriod = time.Minute
	unitQuota   = 6
	// namespaceQuota is enough for a full node, which has 110 pods by default.
	namespaceQuota = 128
	// settledQuota is the part of it for Units in a lasting state, such as Running or Held.
	settledQuota = 16
)

// quota limits early standby runtimes. Each namespace has its own, so that no tenant delays the holds of another one.
type quota struct {
	mu   sync.Mutex
	used []quotaUse
}

type quotaUse struct {
	unit types.NamespacedName
	at   time.Time
}

// allows reports whether a Unit may get an early standby runtime.
func (q *quota) allows(unit *v1alpha1.Unit, now time.Time) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.used = slices.DeleteFunc(q.used, func(use quotaUse) bool { return now.Sub(use.at) >= quotaPeriod })
	var ofUnit, ofNamespace int
	for _, use := range q.used {
		if use.unit == work.Key(unit) {
			ofUnit++
		}
		if use.unit.Namespace == unit.Namespace {
			ofNamespace++
		}
	}
	if isa88.Transient(isa88.State(unit.Status.State)) {
		return ofUnit < unitQuota && ofNamespace < namespaceQuota
	}
	// Keep the rest of both quotas for Units that are about to stop or start.
	return ofUnit < unitQuota/2 && ofNamespace < settledQuota
}

// use counts an early standby runtime.
func (q *quota) use(unit *v1alpha1.Unit, now time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.used = append(q.used, quotaUse{work.Key(unit), now})
}
