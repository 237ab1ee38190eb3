package talosrules

import (
	"fmt"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/api/validate/content"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	metavalidation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/apimachinery/pkg/util/version"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

var (
	// versionContract matches "v1.14", "v1.14.1" and "v1.14.0-beta.1". The patch version is optional, because the format of the
	// configuration depends only on the minor version.
	versionContract = regexp.MustCompile(`^v1\.\d{1,3}(\.\d{1,3}(-(alpha|beta|rc)\.\d{1,3})?)?$`)
	// release is a version of Talos or Kubernetes with its patch version, as in the tags of images.
	release = regexp.MustCompile(`^v1\.\d{1,3}\.\d{1,3}(-(alpha|beta|rc)\.\d{1,3})?$`)
	// image is a reference to a container image, with a tag or a digest or both.
	image = regexp.MustCompile(`^[a-z0-9]+([._:/-]+[a-z0-9]+)*(:[A-Za-z0-9_][A-Za-z0-9_.-]{0,127})?(@sha256:[0-9a-f]{64})?$`)
)

// ValidateTalosCluster checks a new TalosCluster.
func ValidateTalosCluster(cluster *talos.TalosCluster) field.ErrorList {
	return append(validateClusterName(cluster), validateClusterSpec(&cluster.Spec, field.NewPath("spec"))...)
}

// ValidateTalosClusterUpdate checks a changed TalosCluster.
func ValidateTalosClusterUpdate(cluster, old *talos.TalosCluster) field.ErrorList {
	path := field.NewPath("spec")
	errs := validateClusterSpec(&cluster.Spec, path)
	contract, err := version.ParseMajorMinor(cluster.Spec.VersionContract)
	previous, previousErr := version.ParseMajorMinor(old.Spec.VersionContract)
	bothValid := err == nil && previousErr == nil
	if bothValid && contract.LessThan(previous) {
		errs = append(errs, field.Forbidden(path.Child("versionContract"), fmt.Sprintf(
			"must not be lower than %s: machines cannot return to an older configuration format", old.Spec.VersionContract)))
	}
	return errs
}

// ValidateTalosClusterStatusUpdate checks a changed status.
func ValidateTalosClusterStatusUpdate(cluster, _ *talos.TalosCluster) field.ErrorList {
	return metavalidation.ValidateConditions(cluster.Status.Conditions, field.NewPath("status", "conditions"))
}

func validateClusterName(cluster *talos.TalosCluster) field.ErrorList {
	if cluster.Name == "" {
		return nil
	}
	var errs field.ErrorList
	path := field.NewPath("metadata", "name")
	for _, rule := range apivalidation.NameIsDNSSubdomain(cluster.Name, false) {
		errs = append(errs, field.Invalid(path, cluster.Name, rule))
	}
	// Limit the name, because NAMESPACE.NAME is the value of the label that binds a Secret to this cluster.
	if most := content.LabelValueMaxLength - len(cluster.Namespace) - len("."); len(cluster.Name) > most {
		errs = append(errs, field.Invalid(path, cluster.Name, fmt.Sprintf(
			"must have at most %d characters in namespace %q: NAMESPACE.NAME must fit into the label talos.fieldplane.dev/cluster",
			max(most, 0), cluster.Namespace)))
	}
	return errs
}

func validateClusterSpec(spec *talos.TalosClusterSpec, path *field.Path) field.ErrorList {
	errs := validateControlPlaneEndpoint(path.Child("controlPlaneEndpoint"), spec.ControlPlaneEndpoint)
	errs = append(errs, validateUpgrade(&spec.Upgrade, path.Child("upgrade"))...)
	errs = append(errs, validateClusterPatches(spec.ConfigPatches, path.Child("configPatches"))...)
	errs = append(errs, validateBackup(spec.Backup, path.Child("backup"))...)

	for _, text := range []struct {
		field, value string
		grammar      *regexp.Regexp
		rule         string
	}{
		{"versionContract", spec.VersionContract, versionContract, `must be a Talos version v1.MINOR or v1.MINOR.PATCH, such as "v1.14"`},
		{"kubernetesVersion", spec.KubernetesVersion, release, kubernetesReleaseRule},
		{"installImage", spec.InstallImage, image, `must be an image reference, such as "registry.example.com/installer:v1.14.1"`},
	} {
		if text.value != "" && !text.grammar.MatchString(text.value) {
			errs = append(errs, field.Invalid(path.Child(text.field), text.value, text.rule))
		}
	}
	return errs
}

func validateControlPlaneEndpoint(path *field.Path, endpoint string) field.ErrorList {
	if endpoint == "" {
		return nil // The generated validation reports a missing endpoint.
	}
	refuse := func(rule string) field.ErrorList {
		return field.ErrorList{field.Invalid(path, endpoint, "must be https://HOST[:PORT]: "+rule)}
	}
	u, err := url.Parse(endpoint)
	switch {
	case err != nil:
		return refuse("it is not a URL")
	case u.Scheme != "https":
		return refuse("it must begin with https://")
	case u.Opaque != "" || u.Host == "":
		return refuse("it has no host")
	case u.User != nil:
		return refuse("it must not contain a user or password")
	case u.Path != "" || strings.ContainsAny(endpoint, "?#"):
		return refuse("nothing may follow the port")
	case strings.HasSuffix(u.Host, ":"):
		return refuse("the port is empty")
	}
	if port := u.Port(); port != "" {
		if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
			return refuse("the port must be between 1 and 65535")
		}
	}
	if rule := checkHost(u.Hostname()); rule != "" {
		return refuse(rule)
	}
	return nil
}
