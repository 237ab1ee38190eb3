package frontend

import (
	"errors"
	"net/http"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/pkg/validation/refusal"
)

// Error is an error with advice for the user.
type Error struct {
	Problem, Advice string
	// OnPage replaces both in the console, if they name flags or commands of the plugin. It is optional.
	OnPage string
	Cause  error
	// Unfinished is true if the request was sent, but its result is unknown or incomplete.
	Unfinished bool
}

func (e *Error) Error() string { return e.Problem + "\n" + e.Advice }

func (e *Error) Unwrap() error { return e.Cause }

// NewError returns an error with advice.
func NewError(problem, advice string) error { return &Error{Problem: problem, Advice: advice} }

// NewUnfinished returns an error for a request that was sent, but whose result is unknown or incomplete.
func NewUnfinished(problem, advice string) error {
	return &Error{Problem: problem, Advice: advice, Unfinished: true}
}

// IsUnfinished reports whether the request of an error was sent, but its result is unknown or incomplete.
func IsUnfinished(err error) bool {
	failed, explained := errors.AsType[*Error](err)
	return explained && failed.Unfinished
}

// FirstLine returns the first line of an error, without control characters.
func FirstLine(err error) string {
	first, _, _ := strings.Cut(err.Error(), "\n")
	return Clean(first)
}

// APIServices that serve the API groups of fieldplane.
const (
	TalosAPIService    = "v1alpha1.talos.fieldplane.dev"
	PhysicalAPIService = "v1alpha1.physical.fieldplane.dev"
)

// statusOf returns the Status of the server's response. It is empty if there was no response.
func statusOf(err error) metav1.Status {
	var response apierrors.APIStatus
	if !errors.As(err, &response) {
		return metav1.Status{}
	}
	return response.Status()
}

// Causes returns the causes that the server lists in a refusal, such as invalid fields.
func Causes(err error) []metav1.StatusCause {
	return ptr.Deref(statusOf(err).Details, metav1.StatusDetails{}).Causes
}

// NotServed reports whether the cluster does not know the path of a request. Up to 1.37, Kubernetes then responds with plain text. Later
// versions send a Status without details. The Status for a missing object always has details.
func NotServed(err error) bool {
	unexpected := apierrors.HasStatusCause(err, metav1.CauseTypeUnexpectedServerResponse)
	return apierrors.IsNotFound(err) && (statusOf(err).Details == nil || unexpected)
}

// NotFound reports whether the object with this name is missing, and not another one that the server needs.
func NotFound(err error, name string) bool {
	details := statusOf(err).Details
	unnamed := details == nil || details.Name == ""
	return apierrors.IsNotFound(err) && (unnamed || details.Name == name)
}

// Unavailable reports whether the response has a status code of 500 or more.
func Unavailable(err error) bool {
	return statusOf(err).Code >= http.StatusInternalServerError
}

// Responded reports whether the server sent a response.
func Responded(err error) bool {
	return errors.As(err, new(apierrors.APIStatus))
}

// OutcomeUnknown reports whether a failed write may have been stored.
func OutcomeUnknown(err error) bool {
	_, notSent := errors.AsType[notSentError](err)
	return !notSent && (!Responded(err) || Unavailable(err))
}

// WriteError returns the error of a failed write, for which IsUnfinished is true if the write may have been stored.
func WriteError(err error) error {
	if err == nil || !OutcomeUnknown(err) {
		return err
	}
	return &Error{Problem: Clean(err.Error()), Cause: err, Unfinished: true}
}

// Retriable reports whether a request got no response, or the server was unavailable or too busy to handle it.
func Retriable(err error) bool {
	if err == nil {
		return false
	}
	return !Responded(err) || Unavailable(err) || apierrors.IsTooManyRequests(err)
}

// Refusal returns refusal.Describe without control characters.
func Refusal(err error, subject func(field string) string) string {
	return Clean(refusal.Describe(err, subject))
}

// Explain returns the error of a request with advice. The operation completes "cannot", and permissions completes "You need".
func Explain(err error, operation, permissions string) *Error {
	failed := &Error{Cause: err, Problem: "cannot " + operation + ": " + Clean(err.Error())}
	switch {
	case NotServed(err):
		failed.Advice = "Check that fieldplane is installed and as new as this plugin: kubectl fieldplane --version"
	case apierrors.IsForbidden(err):
		failed.Advice = "You need " + permissions + "."
	case apierrors.IsUnauthorized(err):
		failed.Advice = "Check the credentials of your kubeconfig: kubectl auth whoami"
	case Unavailable(err):
		failed.Advice = "Try again later. Check that the fieldplane server runs: kubectl get apiservice " + PhysicalAPIService
	case Responded(err):
		failed.Advice = "Fix the problem and run the command again."
	default:
		failed.Advice = "Check that the cluster responds: kubectl version"
	}
	return failed
}
