package scenario

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net/http"
	"reflect"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/scheme"
	"github.com/fieldplane/fieldplane/test/robustness/history"
)

// maxAttempts is how many edits of one object a user tries. Many are invalid, and the guard refuses most of an editor's.
const maxAttempts = 10

// Edit is a random edit of the objects that exist at its time.
type Edit struct {
	User history.User
	Seed uint64
}

// Send sends edits at the same moment, and reports whether the server has accepted any of them, or the user will repeat one.
type Send func(...history.Edit) bool

type editor struct {
	*mutator
	user    history.User
	objects []history.Object
	send    Send
}

// Try sends random edits of objects until the server accepts one.
func (e Edit) Try(objects []history.Object, send Send) {
	r := rand.New(rand.NewPCG(e.Seed, 0))
	ed := editor{mutator: newMutator(r, objects), user: e.User, objects: objects, send: send}
	try := pick(r, ed.update, ed.update, ed.update, ed.update, ed.create, ed.delete, ed.delete, ed.race, ed.redirect, ed.crowd, ed.replace)
	// The user insists on each object for a while. Otherwise the kind with the fewest rules would get most edits.
	for _, i := range r.Perm(len(objects)) {
		for range maxAttempts {
			if try(objects[i]) {
				return
			}
		}
	}
}

func (e editor) update(object history.Object) bool { return e.send(e.mutated(http.MethodPut, object)) }

func (e editor) create(object history.Object) bool {
	return e.send(e.mutated(http.MethodPost, e.renamed(object)))
}

func (e editor) delete(object history.Object) bool {
	return e.send(e.edit(http.MethodDelete, object, ""))
}

// replace deletes an object and creates it again at once.
func (e editor) replace(object history.Object) bool {
	again := e.renamed(object)
	again.SetName(object.GetName())
	return e.delete(object) && e.send(e.edit(http.MethodPost, again, ""))
}

// race sends two edits, so that the server checks each without knowing the other.
func (e editor) race(object history.Object) bool {
	other := pick(e.r, e.objects...)
	second := pick(e.r, e.mutated(http.MethodPut, other), e.edit(http.MethodDelete, other, ""))
	return e.send(e.mutated(http.MethodPut, object), second)
}

// redirect changes the references to an object to an equal copy, and deletes the copy at the same moment.
func (e editor) redirect(object history.Object) bool {
	twin := e.renamed(object)
	var edits []history.Edit
	for _, other := range e.objects {
		referrer := Clone(other)
		visitStrings(SpecOf(referrer), "", func(_ string, value reflect.Value) {
			if value.String() == object.GetName() && other.GetNamespace() == object.GetNamespace() {
				value.SetString(twin.GetName())
			}
		})
		if !reflect.DeepEqual(referrer, other) {
			edits = append(edits, e.edit(http.MethodPut, referrer, "refers to "+twin.GetName()))
		}
	}
	if len(edits) == 0 || !e.send(e.edit(http.MethodPost, twin, "")) {
		return false
	}
	return e.send(append(edits, e.edit(http.MethodDelete, twin, ""))...)
}

// crowd adds IOModules for absent devices to the line of a Modbus IOModule.
func (e editor) crowd(object history.Object) bool {
	if module, ok := object.(*v1alpha1.IOModule); !ok || module.Spec.Modbus == nil {
		return false
	}
	timeout := &scalar.Duration{Duration: pick(e.r, time.Second, 30*time.Second)}
	var edits []history.Edit
	for id := range 1 + e.r.Int32N(4) {
		absent := e.renamed(object).(*v1alpha1.IOModule)
		absent.Spec.Modbus.UnitID = new(100 + id)
		absent.Spec.Probe = &v1alpha1.ProbeSettings{Timeout: timeout, Period: timeout}
		edits = append(edits, e.edit(http.MethodPost, absent, fmt.Sprint("with an absent unit id and the timeout ", timeout.Duration)))
	}
	return e.send(edits...)
}

func (e editor) edit(method string, object history.Object, change string) history.Edit {
	return history.Edit{User: e.user, Method: method, Object: object, Change: change}
}

func (e editor) mutated(method string, object history.Object) history.Edit {
	object = Clone(object)
	original := encode(SpecOf(object))
	var change string
	for bytes.Equal(encode(SpecOf(object)), original) {
		change = e.mutate(SpecOf(object), "")
		scheme.Scheme.Default(object)
	}
	return e.edit(method, object, "spec"+change)
}

// renamed returns a new object with the same specification.
func (e editor) renamed(object history.Object) history.Object {
	twin := reflect.New(reflect.TypeOf(object).Elem()).Interface().(history.Object)
	twin.SetNamespace(object.GetNamespace())
	twin.SetName(fmt.Sprintf("%s-%04d", object.GetName(), e.r.IntN(10000)))
	SpecOf(twin).Set(SpecOf(Clone(object)))
	return twin
}

// Clone returns a deep copy of an object.
func Clone(object history.Object) history.Object { return object.DeepCopyObject().(history.Object) }

// SpecOf returns the field Spec of an object.
func SpecOf(object history.Object) reflect.Value {
	return reflect.ValueOf(object).Elem().FieldByName("Spec")
}
