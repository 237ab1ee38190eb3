package physicalrules

import (
	"strings"
	"unicode/utf8"

	"k8s.io/apimachinery/pkg/util/validation/field"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/util/texts"
)

// maxIdentityField is the number of characters in a field of status.identity.
const maxIdentityField = 128

func validateAllowedIdentities(spec *physical.IOModuleSpec, path *field.Path) field.ErrorList {
	if len(spec.AllowedIdentities) > 0 && spec.Protocol == physical.ProtocolSimulation {
		return field.ErrorList{field.Forbidden(path, "must be absent: a simulation has no device to replace")}
	}
	var errs field.ErrorList
	for i, identity := range spec.AllowedIdentities {
		entry := path.Index(i)
		if strings.TrimSpace(identity.Vendor+identity.Product+identity.Serial) == "" {
			errs = append(errs, field.Required(entry, "set vendor, product or serial: an entry without them would allow any device"))
		}
		errs = append(errs, validateIdentityField(entry.Child("vendor"), identity.Vendor)...)
		errs = append(errs, validateIdentityField(entry.Child("product"), identity.Product)...)
		errs = append(errs, validateIdentityField(entry.Child("serial"), identity.Serial)...)
		errs = append(errs, validateIdentityField(entry.Child("revision"), identity.Revision)...)
	}
	return errs
}

func validateIdentityField(path *field.Path, text string) field.ErrorList {
	switch {
	case utf8.RuneCountInString(text) > maxIdentityField:
		return field.ErrorList{field.TooLong(path, "", maxIdentityField)}
	case strings.ContainsFunc(text, func(r rune) bool { return !texts.IsValidPrint(r) }):
		return field.ErrorList{field.Invalid(path, text, "must have only printable characters: copy it from status.identity")}
	}
	return nil
}
