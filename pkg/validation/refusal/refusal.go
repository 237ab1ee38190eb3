// Package refusal describes why the server refuses a request. The plugin, the console and the journal use the same words.
package refusal

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

// refusedValue matches the beginning of the server's message about an invalid value.
// For example: `Invalid value: "abc": `. The group is the quoted value.
var refusedValue = regexp.MustCompile(`^(?:Invalid|Required|Unsupported|Forbidden) ?value: ("[^"]*"): `)

// conflict matches the beginning of the server's message about a conflict.
var conflict = regexp.MustCompile(`^Operation cannot be fulfilled on \S+ "[^"]*": `)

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
