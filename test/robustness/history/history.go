// Package history is the record of one run of the robustness test: what the test did, what the API showed, and what the devices recorded.
package history

import (
	"net/http"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/devices"
	"github.com/fieldplane/fieldplane/test/robustness/equipment"
)

// Each number at a device shows its origin. Safe values are below FirstUserValue.
const (
	FirstUserValue = 30
	FirstStepValue = 500
	LocalValue     = 1000
)

// History is all that the checker knows.
type History struct {
	Span
	Devices []Device
	// Versions are in the order in which the API showed them.
	Versions     []Version
	Commands     []Request[Command]
	Writes       []Request[Write]
	Edits        []Request[Edit]
	Overrides    []Request[Override]
	Faults       []During[Fault]
	Disturbances []During[Disturbance]
	// KeptConnections has each device to which a runtime was connected when it began to hang, with the span of that disturbance.
	// Only the fast form records them.
	KeptConnections []During[int]
	// Process is nil for a plant without equipment.
	Process   *Process
	Incidents []During[equipment.Incident]
	// Tasks are those of the operator of a batch.
	Tasks []Task
	// Journal has the records of the plant's namespaces. They were read after the end.
	Journal []v1alpha1.JournalRecord
}

// Process is the equipment behind the devices, with its own record.
type Process struct {
	Design equipment.Design
	Trace  []equipment.Sample
}

// Span is a period of time, with both ends.
type Span struct{ From, To time.Time }

// Overlaps reports whether two spans have a common time.
func (s Span) Overlaps(other Span) bool { return !s.From.After(other.To) && !other.From.After(s.To) }

// During is an event that lasts.
type During[E any] struct {
	Span
	Event E
}

// Request is a request to the API, from sending to the response.
type Request[E any] struct {
	Span
	Event E
	Err   error
}

// IsRefusal reports whether a request with an error has certainly changed nothing.
func IsRefusal(err error) bool {
	status, ok := err.(apierrors.APIStatus)
	return ok && status.Status().Code < http.StatusInternalServerError
}

// Device is a device with its own record.
type Device struct {
	devices.Options
	// Line is the index of the first device at the same endpoint.
	Line int
	// Delay is the time that the device takes for a reply.
	Delay time.Duration
	// Spec reaches the device, and Addresses has the address of each point.
	Spec      v1alpha1.IOModuleSpec
	Addresses []string
	Record    []devices.Entry
}

// Object is an object of the API.
type Object interface {
	metav1.Object
	runtime.Object
}

// Version is an event of a watch.
type Version struct {
	At      time.Time
	Object  Object
	Deleted bool
}
