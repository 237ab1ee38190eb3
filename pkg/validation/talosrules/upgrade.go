package talosrules

import (
	"slices"
	"strings"
	"time"

	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

// Limits of the length of a maintenance window.
const (
	minWindow = 10 * time.Minute
	maxWindow = 7 * 24 * time.Hour
)

const (
	talosReleaseRule      = `must be a Talos version v1.MINOR.PATCH, such as "v1.14.1"`
	kubernetesReleaseRule = `must be a Kubernetes version v1.MINOR.PATCH, such as "v1.36.2"`
)

// ValidateUpgradePlan checks the versions of a request for a plan.
func ValidateUpgradePlan(plan *talos.UpgradePlan) field.ErrorList {
	path := field.NewPath("spec")
	if plan.Spec == (talos.UpgradePlanSpec{}) {
		return field.ErrorList{field.Required(path, "set talosVersion, kubernetesVersion or both")}
	}
	errs := validateRelease(plan.Spec.TalosVersion, path.Child("talosVersion"), talosReleaseRule)
	return append(errs, validateRelease(plan.Spec.KubernetesVersion, path.Child("kubernetesVersion"), kubernetesReleaseRule)...)
}

// ValidateConsentRequest checks the rules of a consent that do not depend on the operation.
func ValidateConsentRequest(request *talos.ConsentRequest) field.ErrorList {
	var errs field.ErrorList
	path := field.NewPath("spec")
	if request.Spec.OperationID == "" {
		errs = append(errs, field.Required(path.Child("operationID"), "copy status.operation.id of the machine"))
	}
	consent := &request.Spec.Consent
	path = path.Child("consent")
	for i, namespace := range consent.Namespaces {
		item := path.Child("namespaces").Index(i)
		if len(apivalidation.ValidateNamespaceName(namespace, false)) > 0 {
			errs = append(errs, field.Invalid(item, namespace, "must be the name of a namespace"))
		} else if slices.Contains(consent.Namespaces[:i], namespace) {
			errs = append(errs, field.Duplicate(item, namespace))
		}
	}
	if strings.ContainsFunc(consent.Reason, invisible) {
		errs = append(errs, field.Invalid(path.Child("reason"), consent.Reason, "must be one line without invisible characters"))
	}
	return errs
}

func validateRelease(version string, path *field.Path, rule string) field.ErrorList {
	if version == "" || release.MatchString(version) {
		return nil
	}
	return field.ErrorList{field.Invalid(path, version, rule)}
}

func validateUpgrade(upgrade *talos.ClusterUpgrade, path *field.Path) field.ErrorList {
	errs := validateRelease(upgrade.TalosVersion, path.Child("talosVersion"), talosReleaseRule)
	for i := range upgrade.Windows {
		errs = append(errs, validateWindow(&upgrade.Windows[i], path.Child("windows").Index(i))...)
	}
	return errs
}

func validateWindow(window *talos.MaintenanceWindow, path *field.Path) field.ErrorList {
	var errs field.ErrorList
	for i, day := range window.Days {
		if slices.Contains(window.Days[:i], day) {
			errs = append(errs, field.Duplicate(path.Child("days").Index(i), day))
		}
	}
	start, err := time.Parse(talos.WindowStartLayout, window.Start)
	// Format the time again, because Parse also accepts "2:30" without the leading zero.
	malformed := err != nil || start.Format(talos.WindowStartLayout) != window.Start
	if window.Start != "" && malformed {
		errs = append(errs, field.Invalid(path.Child("start"), window.Start, `must be a time of day as HH:MM, such as "02:30"`))
	}
	if length := window.Duration.Duration; length < minWindow || length > maxWindow {
		errs = append(errs, field.Invalid(path.Child("duration"), window.Duration.Text(), `must be between 10m and 168h, such as "4h"`))
	}
	// Refuse "Local", because it means the time zone of the server's pod, which users do not know.
	if _, err := time.LoadLocation(window.TimeZone); err != nil || window.TimeZone == "Local" {
		errs = append(errs, field.Invalid(path.Child("timeZone"), window.TimeZone, `must be an IANA time zone, such as "Europe/Berlin"`))
	}
	return errs
}
