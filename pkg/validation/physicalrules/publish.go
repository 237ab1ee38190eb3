package physicalrules

import (
	"slices"
	"strings"

	kubevalidation "k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/util/texts"
)

func validatePublish(publish *physical.UnitPublish, path *field.Path) field.ErrorList {
	if publish == nil {
		return nil
	}
	var errs field.ErrorList
	if _, err := protocol.ParseBroker(publish.Broker); err != nil && publish.Broker != "" {
		// Omit the value from the error, because the URL may contain a password.
		errs = append(errs, field.Invalid(path.Child("broker"), field.OmitValueType{}, err.Error()))
	}
	for i, pattern := range publish.Tags {
		errs = append(errs, validateTagPattern(path.Child("tags").Index(i), pattern)...)
	}
	for i, deadband := range publish.Deadbands {
		at := path.Child("deadbands").Index(i)
		if deadband.Tags != "" {
			errs = append(errs, validateTagPattern(at.Child("tags"), deadband.Tags)...)
		}
		if !driver.Finite(deadband.Absolute) || deadband.Absolute < 0 {
			errs = append(errs, field.Invalid(at.Child("absolute"), field.OmitValueType{}, "must be a finite number, 0 or more"))
		}
	}
	if key := publish.CredentialsKey; key != "" {
		for _, rule := range kubevalidation.IsConfigMapKey(key) {
			errs = append(errs, field.Invalid(path.Child("credentialsKey"), Cut(key), rule))
		}
	}
	switch host := publish.PrimaryHost; {
	case host != "" && publish.Format == physical.PublishJSON:
		errs = append(errs, field.Forbidden(path.Child("primaryHost"), "must be absent for format JSON"))
	case !isPrintable(host) || strings.ContainsAny(host, "/+#"):
		errs = append(errs, field.Invalid(path.Child("primaryHost"), Cut(host), "must be printable characters without /, + and #"))
	}
	if size := publish.QueueSize; size != "" && physical.PublishQueueBytes(size) == 0 {
		errs = append(errs, field.Invalid(path.Child("queueSize"), Cut(size), "must be a whole number of Mi, from 1Mi to 256Mi"))
	}
	return append(errs, validateBrokerNames(publish, path)...)
}

// validateBrokerNames checks the MQTT topic and client ID. It refuses the prefixes of the default names, so that a Unit cannot take the
// default topic or client ID of another Unit.
func validateBrokerNames(publish *physical.UnitPublish, path *field.Path) field.ErrorList {
	const defaultPrefix = "fieldplane/"
	reservedPrefixes := []string{"$", defaultPrefix, "spBv1.0/"}
	var errs field.ErrorList
	at := path.Child("topic")
	switch topic := publish.Topic; {
	case topic != "" && publish.Format != physical.PublishJSON:
		errs = append(errs, field.Forbidden(at, "Sparkplug defines its own topics: remove it, or set format to JSON"))
	case !isPrintable(topic) || strings.ContainsAny(topic, "+#"):
		errs = append(errs, field.Invalid(at, Cut(topic), "must be printable characters without the wildcards + and #"))
	case slices.ContainsFunc(reservedPrefixes, func(prefix string) bool { return strings.HasPrefix(topic, prefix) }):
		errs = append(errs, field.Invalid(at, Cut(topic), "must not begin with $, fieldplane/ or spBv1.0/: these topics are reserved"))
	}
	if id := publish.ClientID; !isPrintable(id) || strings.HasPrefix(id, defaultPrefix) {
		errs = append(errs, field.Invalid(path.Child("clientID"), Cut(id), "must be printable characters, and not begin with fieldplane/"))
	}
	return errs
}

// isPrintable reports whether a string is valid UTF-8 without control characters.
func isPrintable(text string) bool {
	return !strings.ContainsFunc(text, func(r rune) bool { return !texts.IsValidPrint(r) })
}
