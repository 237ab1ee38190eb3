// Package namespacebudget refuses writes beyond the bytes that a namespace may store and write, so that a client that floods the API cannot
// crash the server. Commands and deletions always pass.
package namespacebudget

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"sync"
	"time"

	"golang.org/x/time/rate"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/client-go/tools/cache"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/admission/request"
	"github.com/fieldplane/fieldplane/pkg/isa18"
)

const (
	// PluginName appears in errors and metrics.
	PluginName = "NamespaceBudget"

	// A namespace may store one byte for each memoryPerStoredByte bytes of the server's memory limit: 64 MiB in the shipped pod.
	// Decoded objects in caches and indexes are about ten times larger, so a full namespace takes less than half of the memory.
	memoryPerStoredByte = 28
	// minObjectBytes is the size at which smaller objects count, because each object also needs entries in caches and indexes.
	minObjectBytes = 1 << 10
	// largeObjectBytes is the size from which a few thousand versions of one object can fill the memory.
	largeObjectBytes = 64 << 10

	// A namespace may write a burst of writeBurstBytes, and then writeBytesPerSecond. etcd and the watch cache keep the replaced versions.
	writeBurstBytes     = 32 << 20
	writeBytesPerSecond = 256 << 10
)

// Memory describes the memory of the server in bytes.
type Memory struct {
	Limit int64
	InUse func() int64
}

// low reports whether more than 5/8 of the memory is in use. The server then refuses writes of large objects.
func (m Memory) low() bool { return m.InUse() > m.Limit/8*5 }

// exhausted reports whether more than 3/4 of the memory is in use. The server then refuses small objects too, because it needs the rest to
// serve requests and to hold Units after a fault.
func (m Memory) exhausted() bool { return m.InUse() > m.Limit/4*3 }

// Plugin is the admission plugin NamespaceBudget. Add it as an event handler to the informers of the objects that count as stored.
type Plugin struct {
	*admission.Handler
	server         request.ServerIdentity
	memory         Memory
	maxStoredBytes int64
	now            func() time.Time

	mu sync.Mutex
	// storedBytes and writeLimits have namespaces as keys. One token of a limiter is one byte.
	storedBytes map[string]int64
	writeLimits map[string]*rate.Limiter
}

// New returns the plugin.
func New(server request.ServerIdentity, memory Memory, now func() time.Time) *Plugin {
	return &Plugin{
		Handler:        admission.NewHandler(admission.Create, admission.Update),
		server:         server,
		memory:         memory,
		maxStoredBytes: memory.Limit / memoryPerStoredByte,
		now:            now,
		storedBytes:    map[string]int64{},
		writeLimits:    map[string]*rate.Limiter{},
	}
}

// Validate implements admission.ValidationInterface. The server's writes, deletions, tag writes, and actions such as commands always pass.
func (b *Plugin) Validate(_ context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	operatesPlant := request.IsAction(a) || a.GetSubresource() == "tags"
	if operatesPlant || b.server.Is(a.GetUserInfo()) {
		return nil
	}
	size := sizeOf(a.GetObject())
	growth := size - sizeOf(a.GetOldObject())
	if growth <= 0 && continuesDeletion(a) {
		return nil
	}
	if err := b.checkMemory(size); err != nil {
		return err
	}

	namespace := a.GetNamespace()
	b.mu.Lock()
	defer b.mu.Unlock()
	if growth > 0 && b.storedBytes[namespace]+growth > b.maxStoredBytes {
		return insufficientStorage(fmt.Sprintf(
			"the storage budget of namespace %s is full (%d MiB): delete objects, or give the server more memory",
			namespace, b.maxStoredBytes>>20))
	}
	if a.IsDryRun() || b.writeLimitOf(namespace).AllowN(b.now(), int(size)) {
		return nil
	}
	retryAfterSeconds := int(size/writeBytesPerSecond) + 1
	return apierrors.NewTooManyRequests(fmt.Sprintf(
		"the write budget of namespace %s is used up (%d KiB a second): write less often, or make the objects smaller",
		namespace, writeBytesPerSecond>>10), retryAfterSeconds)
}

// continuesDeletion reports whether a write removes a finalizer from an object that is being deleted.
func continuesDeletion(a admission.Attributes) bool {
	stored, exists := a.GetOldObject().(metav1.Object)
	if !exists || stored.GetDeletionTimestamp() == nil {
		return false
	}
	sent, ok := a.GetObject().(metav1.Object)
	return ok && len(sent.GetFinalizers()) < len(stored.GetFinalizers())
}

// checkMemory refuses a write if the server as a whole is short of memory. That can happen although each namespace stays within its
// budget: there can be many namespaces, and the watch cache keeps old versions of objects regardless of their size.
//
// Large objects are refused earlier than small ones, so that the server can recover. The watch cache drops old versions only when new ones
// arrive. So the writes of small objects must continue, and they push the large versions out.
func (b *Plugin) checkMemory(size int64) error {
	if b.memory.exhausted() {
		return insufficientStorage("the memory of the server is full: give it more memory, or delete objects and restart it")
	}
	if size > largeObjectBytes && b.memory.low() {
		return insufficientStorage(fmt.Sprintf(
			"the server has too little memory for objects above %d KiB: give it more, or delete objects and restart it",
			largeObjectBytes>>10))
	}
	return nil
}

// writeLimitOf returns the limiter of a namespace. The caller holds the lock.
func (b *Plugin) writeLimitOf(namespace string) *rate.Limiter {
	if b.writeLimits[namespace] == nil {
		// Forget idle and deleted namespaces: a limiter with all its tokens equals a new one.
		maps.DeleteFunc(b.writeLimits, func(_ string, limit *rate.Limiter) bool { return limit.TokensAt(b.now()) >= writeBurstBytes })
		b.writeLimits[namespace] = rate.NewLimiter(writeBytesPerSecond, writeBurstBytes)
	}
	return b.writeLimits[namespace]
}

func insufficientStorage(message string) error {
	return &apierrors.StatusError{ErrStatus: metav1.Status{
		Status: metav1.StatusFailure, Code: http.StatusInsufficientStorage, Reason: "InsufficientStorage", Message: message,
	}}
}

// sizeOf returns the bytes with which an object counts: its size as protobuf. It returns 0 for nil.
func sizeOf(object any) int64 {
	if message, ok := object.(interface{ Size() int }); ok {
		return max(int64(message.Size()), minObjectBytes)
	}
	return 0
}

// OnAdd implements cache.ResourceEventHandler.
func (b *Plugin) OnAdd(object any, _ bool) { b.addStored(object, sizeOf(object)) }

// OnUpdate implements cache.ResourceEventHandler.
func (b *Plugin) OnUpdate(before, after any) {
	b.addStored(after, sizeOf(after)-sizeOf(before))
}

// OnDelete implements cache.ResourceEventHandler.
func (b *Plugin) OnDelete(object any) {
	if tombstone, ok := object.(cache.DeletedFinalStateUnknown); ok {
		object = tombstone.Obj
	}
	b.addStored(object, -sizeOf(object))
}

// addStored adds bytes to the namespace of an object.
func (b *Plugin) addStored(object any, bytes int64) {
	if bytes == 0 {
		return
	}
	namespace := object.(metav1.Object).GetNamespace()
	b.mu.Lock()
	defer b.mu.Unlock()
	b.storedBytes[namespace] += bytes
	if b.storedBytes[namespace] <= 0 {
		delete(b.storedBytes, namespace)
	}
}

// Problems returns an alarm for each budget that is more than 90 % used. An alarm at the limit itself would chatter.
// While the memory of the server is low, each namespace gets an alarm.
func (b *Plugin) Problems() []isa18.Problem {
	memoryIsLow := b.memory.low()
	b.mu.Lock()
	defer b.mu.Unlock()
	var problems []isa18.Problem
	for namespace, stored := range b.storedBytes {
		if memoryIsLow || stored > b.maxStoredBytes/10*9 {
			problems = append(problems, isa18.Problem{
				Namespace: namespace, Reason: isa18.ReasonMemoryFull, Priority: physical.AlarmMedium,
				Summary:     "The namespace is running out of memory",
				Instruction: "Delete objects that you do not need, or give the server more memory.",
				Details:     "At the limit, the server refuses new and larger objects. Commands and holds still work.",
			})
		}
	}
	for namespace, limit := range b.writeLimits {
		if limit.TokensAt(b.now()) < writeBurstBytes/10 {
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
