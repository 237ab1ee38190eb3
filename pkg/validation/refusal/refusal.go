// Package refusal describes why the server refuses a request. The plugin, the console and the journal use the same words.
package refusal

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// refusedValue matches the beginning of the server's message about an invalid value.
// For example: `Invalid value: "abc": `. The group is the quoted value.
var refusedValue = regexp.MustCompile(`^(?:Invalid|Required|Unsupported|Forbidden) ?value: ("(?:[^"\\]|\\.)*"): `)

// conflict matches the beginning of the server's message about a conflict.
var conflict = regexp.MustCompile(`^Operation cannot be fulfilled on \S+ "[^"]*": `)

// forbidden matches the beginning of the server's message about a forbidden request.
var forbidden = regexp.MustCompile(`^\S+( "[^"]*")? is forbidden: `)

// denial matches the messages of an authorizer and of the admission plugins about a missing permission. The groups are the user, the verb
// in either wording, and the resource.
var denial = regexp.MustCompile(`[Uu]ser "([^"]*)" (?:cannot (\S+)|needs the verb "(\S+)" on) resource "([^"]+)"`)

// Denial is a permission that a user lacks. Resource can have a subresource, as in "units/command".
type Denial struct{ User, Verb, Resource string }

// DenialOf returns the missing permission for which the server has refused a request, or nil for any other error.
func DenialOf(err error) *Denial {
	var response apierrors.APIStatus
	if !apierrors.IsForbidden(err) || !errors.As(err, &response) {
		return nil
	}
	match := denial.FindStringSubmatch(response.Status().Message)
	if match == nil {
		return nil
	}
	return &Denial{User: match[1], Verb: match[2] + match[3], Resource: match[4]}
}

// Describe returns the reason in an error of the server. It leaves out the object, which the user knows.
// If subject is not nil, it returns the user's name for a field of the request, and each problem begins with this name.
func Describe(err error, subject func(field string) string) string {
	var response apierrors.APIStatus
	if !errors.As(err, &response) {
		return err.Error()
	}
	status := response.Status()
	hasCauses := status.Details != nil && len(status.Details.Causes) > 0
	if status.Reason != metav1.StatusReasonInvalid || !hasCauses {
		return conflict.ReplaceAllString(status.Message, "")
	}
	var problems []string
	for _, cause := range status.Details.Causes {
		problem := refusedValue.ReplaceAllString(cause.Message, "$1 ")
		if subject != nil {
			problem = subject(cause.Field) + ": " + problem
		}
		problems = append(problems, problem)
	}
	return strings.Join(problems, "; ")
}

// SplitCause returns the text that the user has sent for an invalid field, and the rule that it breaks. The value is empty if the server
// names none. It may contain control characters.
func SplitCause(cause metav1.StatusCause) (value, rule string) {
	match := refusedValue.FindStringSubmatch(cause.Message)
	if match == nil {
		return "", cause.Message
	}
	// The validation quotes some values itself, and Kubernetes quotes them again.
	value = match[1]
	for range 2 {
		if unquoted, err := strconv.Unquote(value); err == nil && value[0] == '"' {
			value = unquoted
		}
	}
	return value, cause.Message[len(match[0]):]
}

// WithoutObject returns the message of a Forbidden error without the resource and the name that precede its reason.
func WithoutObject(message string) string { return forbidden.ReplaceAllString(message, "") }

// TagOf returns a subject for Describe that maps the field writes[i] to its tag.
func TagOf(writes []physical.TagWrite) func(field string) string {
	return func(field string) string {
		for i, write := range writes {
			if strings.HasPrefix(field, fmt.Sprintf("writes[%d]", i)) {
				return write.Tag
			}
		}
		return field
	}
}
