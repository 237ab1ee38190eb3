package snapshot

import (
	"cmp"
	"errors"
	"regexp"
	"strings"

	"github.com/siderolabs/gen/xslices"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/stationname"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
	"github.com/fieldplane/fieldplane/pkg/validation/refusal"
)

// The server writes for users of kubectl, and names fields, verbs and resources. This file has the page's words for them.

// explainRefusal returns why a request was refused, and what to do.
func explainRefusal(err error) string {
	if explained, ok := errors.AsType[*frontend.Error](err); ok && explained.OnPage != "" {
		return explained.OnPage
	}
	if denial := refusal.DenialOf(err); denial != nil {
		return frontend.Clean(explainDenial(denial))
	}
	causes := frontend.Causes(err)
	for _, cause := range causes {
		if sentence := cmp.Or(sentences()[string(cause.Type)], sentences()[cause.Field]); sentence != "" {
			return sentence
		}
	}
	switch {
	case apierrors.IsInvalid(err) && len(causes) > 0:
		return strings.Join(xslices.Map(causes, explainField), " ")
	case apierrors.IsConflict(err), apierrors.IsInvalid(err), apierrors.IsForbidden(err), apierrors.IsBadRequest(err):
		return prose.Sentence(inPageWords(refusal.WithoutObject(frontend.Refusal(err, nil))))
	default:
		return prose.Sentence(inPageWords(frontend.FirstLine(err)))
	}
}

// sentences returns the whole explanation for some types and fields of causes. The server's own would advise a change of the manifest.
func sentences() map[string]string {
	return map[string]string{
		"spec.approved":                       "A machine cannot be both approved and rejected. Check what another user has just decided.",
		string(talos.CauseSharedHardware):     "Another machine has the same hardware. Compare both, and confirm that in the form.",
		string(talos.CauseMachineTerminating): "The machine is being deleted. Wait until a search finds it again.",
	}
}

// labels returns the names that the forms have for the fields of requests.
func labels() map[string]string {
	return map[string]string{
		"reason":                    "Reason",
		"spec.reason":               "Reason",
		"spec.rejected.reason":      "Rejection reason",
		"spec.batchID":              "Batch id",
		"spec.manualFor":            "Manual run duration",
		"spec.duration":             "Duration",
		"spec.role":                 "Role",
		"spec.install":              "Install disk",
		"spec.install.disk":         "Install disk",
		"spec.network.hostname":     "Host name",
		"spec.trust":                "Fingerprint",
		"spec.trust.fingerprint":    "Fingerprint",
		"spec.acceptSharedHardware": "I compared both machines",
		"status.lastCommand":        "History",
	}
}

// explainField returns the sentence for an invalid field. Without a label, the refused value shows which input is meant.
func explainField(cause metav1.StatusCause) string {
	label := labels()[cause.Field]
	if label != "" && cause.Type == metav1.CauseTypeFieldValueRequired {
		return label + " is missing."
	}
	value, problem := refusal.SplitCause(cause)
	problem = inPageWords(problem)
	if value != "" {
		problem = `"` + value + `" ` + problem
	}
	problem = frontend.Clean(problem)
	if label == "" {
		return prose.Sentence(problem)
	}
	return label + ": " + prose.WithFullStop(problem)
}

// fieldPath matches the path of a field, such as spec.network.hostname.
var fieldPath = regexp.MustCompile(`\b(spec|status)(\.[a-z]\w*)+`)

// inPageWords replaces the fields that the page has by their labels. The others stay, because users must find them in a manifest.
func inPageWords(message string) string {
	return fieldPath.ReplaceAllStringFunc(message, func(path string) string {
		if label := labels()[path]; label != "" {
			return "“" + label + "”"
		}
		return path
	})
}

// explainDenial names what the user may not do, and a ClusterRole that allows it.
func explainDenial(denial *refusal.Denial) string {
	permission := denial.Verb + " " + denial.Resource
	const operator, override = "fieldplane-unit-operator", "fieldplane-unit-override"
	type need struct{ action, role string }
	needed := map[string]need{
		"create units/command":           {"send commands to this Unit", operator},
		"start units/command":            {"start or reset this Unit", operator},
		"manual units/command":           {"operate this Unit manually", operator},
		"override units/command":         {"suspend a safeguard", override},
		"update units/tags":              {"write the tags of this Unit", operator},
		"create units/override":          {"change the bypasses and unlocks of this Unit", operator},
		"create iomodules/override":      {"take this device out of service, or put it back", operator},
		"create alarms/acknowledge":      {"acknowledge alarms", operator},
		"create alarms/shelve":           {"shelve alarms", operator},
		"get units/tags":                 {"read the tags of this Unit", operator},
		"watch units/tags":               {"read the tags of this Unit", operator},
		"create iomodules":               {"add devices", "fieldplane-edit"},
		"update talosmachines/approval":  {"approve or reject machines", "fieldplane-approver"},
		"approve talosmachines/approval": {"approve or reject machines", "fieldplane-approver"},
		"create talosmachines/reboot":    {"reboot machines", "fieldplane-talos-operator"},
	}[permission]
	action := cmp.Or(needed.action, permission+" in this site")
	if _, _, isStation := stationname.OfUser(denial.User); isStation {
		return "This station may not " + action + ". Use your own account."
	}
	grant := "that permission"
	if needed.role != "" {
		grant = "the role " + needed.role
	}
	return "You do not have permission to " + action + ". Ask your administrator to give " + denial.User + " " + grant + "."
}
