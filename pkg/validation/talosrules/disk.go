package talosrules

import (
	"regexp"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation/field"

	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
)

var (
	// size matches a size in the notation of Talos, such as "100GB" or "1.5 TiB". Its groups are the number, the prefix (k, M, G, T or P)
	// and the "i" of a binary unit: 1 kB is 1000 bytes, and 1 KiB is 1024 bytes.
	size = regexp.MustCompile(`(?i)^(\d{1,15}(?:\.\d{1,6})?) ?(?:([kmgtp])(i?))?b?$`)
	// condition splits a string such as ">= 100GB" into an optional operator and the size.
	condition = regexp.MustCompile(`^(>=|<=|==|>|<)? ?(.+)$`)
)

func validateInstall(install *talos.MachineInstall, path *field.Path) field.ErrorList {
	if install == nil {
		return nil
	}
	switch {
	case install.Disk == "" && install.DiskSelector == nil:
		return field.ErrorList{field.Required(path, "set exactly one of disk and diskSelector")}
	case install.Disk != "" && install.DiskSelector != nil:
		return field.ErrorList{
			field.Invalid(path.Child("disk"), install.Disk, "must be absent when diskSelector is set: set exactly one of them"),
		}
	case install.DiskSelector != nil:
		return validateDiskSelector(install.DiskSelector, path.Child("diskSelector"))
	case !strings.HasPrefix(install.Disk, "/dev/") || strings.ContainsAny(install.Disk, " \t\n*?"):
		return field.ErrorList{field.Invalid(path.Child("disk"), install.Disk, "must be the path of a device, such as /dev/sda")}
	}
	return nil
}

func validateDiskSelector(selector *talos.DiskSelector, path *field.Path) field.ErrorList {
	if *selector == (talos.DiskSelector{}) {
		return field.ErrorList{field.Required(path, "set at least one property; otherwise every disk matches")}
	}
	if selector.Capacity == "" {
		return nil
	}
	if parts := condition.FindStringSubmatch(selector.Capacity); parts != nil {
		if _, ok := parseSize(parts[2]); ok {
			return nil
		}
	}
	return field.ErrorList{
		field.Invalid(path.Child("capacity"), selector.Capacity, `must be a size, optionally after >=, <=, >, < or ==, such as ">= 100GB"`),
	}
}

func validateDiskRole(role *talos.DiskRole, path *field.Path) field.ErrorList {
	errs := validateDiskSelector(&role.DiskSelector, path.Child("diskSelector"))

	bounds := map[string]float64{}
	for _, bound := range []struct{ name, text string }{{"minSize", role.MinSize}, {"maxSize", role.MaxSize}} {
		if bound.text == "" {
			continue
		}
		bytes, ok := parseSize(bound.text)
		if !ok || bytes == 0 {
			errs = append(errs, field.Invalid(path.Child(bound.name), bound.text, `must be a size, such as "10GiB"`))
			continue
		}
		bounds[bound.name] = bytes
	}
	if least, most := bounds["minSize"], bounds["maxSize"]; most > 0 && least > most {
		errs = append(errs, field.Invalid(path.Child("maxSize"), role.MaxSize, "must not be smaller than minSize, which is "+role.MinSize))
	}
	return errs
}

// parseSize returns a size in bytes.
func parseSize(text string) (float64, bool) {
	parts := size.FindStringSubmatch(text)
	if parts == nil {
		return 0, false
	}
	number, prefix, binaryMark := parts[1], parts[2], parts[3]
	bytes, err := strconv.ParseFloat(number, 64)
	if err != nil {
		return 0, false
	}
	base := 1000.0
	if binaryMark != "" {
		base = 1024
	}
	if prefix != "" {
		power := strings.Index("kmgtp", strings.ToLower(prefix)) + 1
		for range power {
			bytes *= base
		}
	}
	return bytes, true
}
