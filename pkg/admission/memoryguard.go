package admission

import (
	"context"
	"fmt"
	"net/http"
	"runtime/debug"
	"runtime/metrics"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/admission"
)

const memoryGuardName = "MemoryGuard"

// MemoryGuard refuses new objects while the stored ones take most of the server's memory. More objects would crash the server, and each
// restart would read them all again: no Unit could be commanded (I-08). Changes, commands and deletions still work.
type MemoryGuard struct {
	*admission.Handler
	server ServerIdentity
	memory func() Memory
}

// NewMemoryGuard returns the plugin MemoryGuard.
func NewMemoryGuard(d Dependencies) *MemoryGuard {
	return &MemoryGuard{Handler: admission.NewHandler(admission.Create), server: d.Server, memory: CurrentMemory}
}

// Validate implements admission.ValidationInterface. The server needs its own objects, and limits its Alarms itself.
func (g *MemoryGuard) Validate(_ context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	if a.GetSubresource() != "" || g.server.Is(a.GetUserInfo()) {
		return nil
	}
	usage := g.memory()
	if !usage.full() {
		return nil
	}
	return &apierrors.StatusError{ErrStatus: metav1.Status{
		Status: metav1.StatusFailure, Code: http.StatusInsufficientStorage, Reason: "InsufficientStorage",
		Message: fmt.Sprintf("the server has no memory for more objects: the stored ones take %d of %d MiB. "+
			"Delete objects, or raise the memory limit of the pod", usage.Live>>20, usage.Limit>>20),
	}}
}

// Memory is the memory in bytes that is in use after the last garbage collection, and its limit.
type Memory struct{ Live, Limit uint64 }

// full leaves a quarter of the memory for requests and garbage.
func (m Memory) full() bool { return m.Live > m.Limit/4*3 }

// CurrentMemory returns the memory use of this process. The limit is that of Go's garbage collector.
func CurrentMemory() Memory {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	return Memory{Live: live[0].Value.Uint64(), Limit: uint64(debug.SetMemoryLimit(-1))}
}
