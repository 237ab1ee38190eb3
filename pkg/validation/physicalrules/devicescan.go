package physicalrules

import (
	"fmt"

	"k8s.io/apimachinery/pkg/api/equality"
	metavalidation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/util/ranges"
)

// maxTries is the maximum number of addresses × ports × unit IDs of a scan. Each may take some seconds.
const maxTries = 10_000

// ValidateDeviceScan checks a new DeviceScan. Admission checks its addresses.
func ValidateDeviceScan(scan *physical.DeviceScan) field.ErrorList {
	spec := &scan.Spec
	path := field.NewPath("spec")
	errs := validateName(&scan.ObjectMeta)
	errs = append(errs, validateNodeSelector(spec.NodeSelector, path.Child("nodeSelector"))...)
	if len(spec.Addresses)+len(spec.Cidrs) == 0 {
		errs = append(errs, field.Required(path.Child("addresses"), "set addresses or cidrs"))
	}
	perAddress := 0
	seen := map[string]bool{}
	for i := range spec.Protocols {
		tries, problem := validateScanProtocol(&spec.Protocols[i], seen, path.Child("protocols").Index(i))
		perAddress += tries
		if problem != nil {
			errs = append(errs, problem)
		}
	}
	if addresses, err := ranges.Parse(spec.Addresses, spec.Cidrs); err == nil {
		if n := len(addresses.Candidates()); n*perAddress > maxTries {
			errs = append(errs, field.Invalid(path, n*perAddress, fmt.Sprintf(
				"must have at most %d combinations of address, port and unit id: %d addresses × %d are too many. Use several scans",
				maxTries, n, perAddress)))
		}
	}
	return errs
}

// validateScanProtocol checks an entry of spec.protocols, and returns how many tries it needs for each address. seen collects the protocol
// and port of the entries, to find duplicates.
func validateScanProtocol(entry *physical.ScanProtocol, seen map[string]bool, path *field.Path) (tries int, problem *field.Error) {
	key := fmt.Sprintf("%s:%d", entry.Protocol, ptr.Deref(entry.Port, 0))
	switch {
	case entry.Protocol == physical.ProtocolSimulation:
		return 0, field.NotSupported(path.Child("protocol"), entry.Protocol, protocol.NetworkNames())
	case seen[key]:
		return 0, field.Duplicate(path, key)
	}
	seen[key] = true
	if entry.UnitIDs == "" {
		return 1, nil
	}
	if network := protocol.Named(entry.Protocol).Network; network == nil || !network.ScansUnitIDs {
		return 0, field.Forbidden(path.Child("unitIDs"), `must be absent: protocol is "`+string(entry.Protocol)+`"`)
	}
	units, err := ranges.UnitIDs(entry.UnitIDs)
	if err != nil {
		return 0, field.Invalid(path.Child("unitIDs"), entry.UnitIDs, err.Error())
	}
	return len(units), nil
}

// ValidateDeviceScanUpdate refuses changes of the spec, because a scan runs once.
func ValidateDeviceScanUpdate(scan, stored *physical.DeviceScan) field.ErrorList {
	if equality.Semantic.DeepEqual(scan.Spec, stored.Spec) {
		return nil
	}
	return field.ErrorList{field.Forbidden(field.NewPath("spec"), "is immutable: create another DeviceScan to scan again")}
}

// ValidateDeviceScanStatusUpdate checks a changed status.
func ValidateDeviceScanStatusUpdate(scan, _ *physical.DeviceScan) field.ErrorList {
	return metavalidation.ValidateConditions(scan.Status.Conditions, field.NewPath("status", "conditions"))
}
