package admission

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/admission"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/isa18"
)

const (
	namespaceBudgetName = "NamespaceBudget"

	// An object takes objectOverhead bytes in caches and indexes, and DecodedFactor times its stored size.
	objectOverhead = 4 << 10
	DecodedFactor  = 6

	// A namespace may add historyRate bytes a second to the history, and those of historyCredit at once: 128 MiB.
	historyRate   = 2 << 20
	historyCredit = 64 * time.Second
	// maxHistoryDebt is the longest time that edits wait after writes that always pass.
	maxHistoryDebt = 30 * time.Second
)

// NamespaceBudget keeps the users of one namespace from filling the memory or the store, which all namespaces share (I-15).
//
// A namespace may take as much memory as it leaves free. So a single one gets half, and there is always room for a smaller one.
// The history has the replaced versions of objects. It expires, so its budget is a rate.
type NamespaceBudget struct {
	*admission.Handler
	server ServerIdentity
	free   func() int64
	now    func() time.Time

	mu       sync.Mutex
	accounts map[string]account
}

type account struct {
	memory int64
	// historyUntil is the time at which the namespace has its whole credit again.
	historyUntil time.Time
}

// NewNamespaceBudget returns the plugin NamespaceBudget. free returns the bytes of memory that are left for objects.
func NewNamespaceBudget(server ServerIdentity, free func() int64, now func() time.Time) *NamespaceBudget {
	return &NamespaceBudget{
		Handler: admission.NewHandler(admission.Create, admission.Update),
		server:  server, free: free, now: now, accounts: map[string]account{},
	}
}

// MemoryOf estimates the memory of a stored object in bytes. It returns 0 for nil.
func MemoryOf(object any) int64 {
	if stored, ok := object.(interface{ Size() int }); ok {
		return objectOverhead + DecodedFactor*int64(stored.Size())
	}
	return 0
}

// Charge adds bytes to the memory and to the history of a namespace. Negative bytes release memory.
func (b *NamespaceBudget) Charge(namespace string, memory, history int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := b.now()
	used := b.accounts[namespace]
	used.memory += memory
	spent := max(used.historyUntil.Sub(now), 0) + historyTime(history)
	used.historyUntil = now.Add(min(spent, historyCredit+maxHistoryDebt))
	b.accounts[namespace] = used
	if used.memory == 0 {
		maps.DeleteFunc(b.accounts, func(_ string, a account) bool { return a.memory == 0 && !a.historyUntil.After(now) })
	}
}

func historyTime(bytes int64) time.Duration { return time.Duration(bytes) * time.Second / historyRate }

// Validate implements admission.ValidationInterface. The server's writes, deletions, writes of tags, and actions such as
// commands always pass.
func (b *NamespaceBudget) Validate(_ context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	isAction := a.GetOperation() == admission.Create && a.GetSubresource() != ""
	if isAction || a.GetSubresource() == "tags" || b.server.Is(a.GetUserInfo()) {
		return nil
	}
	b.mu.Lock()
	used := b.accounts[a.GetNamespace()]
	b.mu.Unlock()
	memory := MemoryOf(a.GetObject())
	growth := memory - MemoryOf(a.GetOldObject())
	if free := b.free(); growth > 0 && used.memory+growth > free {
		return &apierrors.StatusError{ErrStatus: metav1.Status{
			Status: metav1.StatusFailure, Code: http.StatusInsufficientStorage, Reason: "InsufficientStorage",
			Message: fmt.Sprintf("the memory budget of namespace %s is full (%d of %d MiB): delete objects, or give the server more memory",
				a.GetNamespace(), used.memory>>20, free>>20),
		}}
	}
	// Small objects need less credit, so a flood of large ones does not starve them.
	if wait := max(used.historyUntil.Sub(b.now()), 0) + historyTime(memory) - historyCredit; wait > 0 {
		return apierrors.NewTooManyRequests(fmt.Sprintf(
			"the write budget of namespace %s is used up (%d MiB a second): write less often, or make the objects smaller",
			a.GetNamespace(), historyRate>>20), int(wait/time.Second)+1)
	}
	return nil
}

// Problems returns an alarm for each budget that is more than 90 % used. An alarm at the limit itself would chatter.
func (b *NamespaceBudget) Problems() []isa18.Problem {
	free := b.free()
	b.mu.Lock()
	defer b.mu.Unlock()
	var problems []isa18.Problem
	for namespace, used := range b.accounts {
		if used.memory > free/10*9 {
			problems = append(problems, isa18.Problem{
				Namespace: namespace, Reason: isa18.ReasonMemoryFull, Priority: physical.AlarmMedium,
				Summary:     "The namespace is running out of memory",
				Instruction: "Delete objects that you do not need, or give the server more memory.",
				Details:     "At the limit, the server refuses new and larger objects. Commands and holds still work.",
			})
		}
		if used.historyUntil.Sub(b.now()) > historyCredit/10*9 {
			problems = append(problems, isa18.Problem{
				Namespace: namespace, Reason: isa18.ReasonTooManyWrites, Priority: physical.AlarmLow,
				Summary:     "Objects of the namespace change too often",
				Instruction: "Find the client that writes them, and stop it or slow it down.",
				Details:     "At the limit, edits must wait. Commands and holds still work.",
			})
		}
	}
	return problems
}
