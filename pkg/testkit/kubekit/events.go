// Package kubekit records Events and the versions of watched objects in tests.
package kubekit

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/tools/reference"

	"github.com/fieldplane/fieldplane/generated/clientset/versioned/scheme"
)

// Event is one recorded Event.
type Event struct {
	At      time.Time
	Object  *corev1.ObjectReference
	Type    string
	Reason  string
	Message string
}

// String returns "Kind namespace/name Type Reason: message".
func (e Event) String() string {
	return fmt.Sprintf("%s %s/%s %s %s: %s", e.Object.Kind, e.Object.Namespace, e.Object.Name, e.Type, e.Reason, e.Message)
}

// Events is a record.EventRecorder that keeps all Events in order. Its zero value is ready to use.
type Events struct {
	mu     sync.Mutex
	events []Event
}

// Event records an Event. It panics if the kind of the object is unknown, because a real recorder would drop that Event.
func (e *Events) Event(object runtime.Object, eventType, reason, message string) {
	ref, err := reference.GetReference(scheme.Scheme, object)
	if err != nil {
		panic(err)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.events = append(e.events, Event{At: time.Now(), Object: ref, Type: eventType, Reason: reason, Message: message})
}

// Eventf records an Event with a formatted message.
func (e *Events) Eventf(object runtime.Object, eventType, reason, format string, args ...any) {
	e.Event(object, eventType, reason, fmt.Sprintf(format, args...))
}

// AnnotatedEventf records an Event without its annotations.
func (e *Events) AnnotatedEventf(object runtime.Object, _ map[string]string, eventType, reason, format string, args ...any) {
	e.Eventf(object, eventType, reason, format, args...)
}

// All returns the Events.
func (e *Events) All() []Event {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Clone(e.events)
}

// Lines returns the Events in the form of Event.String.
func (e *Events) Lines() []string {
	var lines []string
	for _, event := range e.All() {
		lines = append(lines, event.String())
	}
	return lines
}

// With returns the lines that contain a substring.
func (e *Events) With(text string) []string {
	return slices.DeleteFunc(e.Lines(), func(line string) bool { return !strings.Contains(line, text) })
}

// WithReason returns the lines of the Events that have a reason.
func (e *Events) WithReason(reason string) []string {
	return e.With(" " + reason + ": ")
}

// Take removes the Events, and returns them as "Type Reason message".
func (e *Events) Take() []string {
	e.mu.Lock()
	defer e.mu.Unlock()
	var lines []string
	for _, event := range e.events {
		lines = append(lines, event.Type+" "+event.Reason+" "+event.Message)
	}
	e.events = nil
	return lines
}
