package protocol

import (
	"time"

	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
)

const maxConnectDelay = 10 * time.Second

// maxRequestDelay limits spec.modbus.requestDelay. All devices behind a gateway share one connection, so the pause of one device also
// delays the writes that bring the others to their safe state.
const maxRequestDelay = time.Second

func validateModbus(spec *v1alpha1.IOModuleSpec, path *field.Path) field.ErrorList {
	errs := validateEndpoint(path.Child("endpoint"), spec.Modbus.Endpoint, schemeTCP)
	delay := modbusSettings(spec).ConnectDelay
	if delay < 0 || delay > maxConnectDelay {
		errs = append(errs, field.Invalid(path.Child("connectDelay"), delay.String(), "must be between 0s and "+maxConnectDelay.String()))
	}
	if ptr.Deref(spec.Modbus.CloseAfterPoll, false) && delay > 0 {
		const rule = "must be false with connectDelay, because each check would wait for it. Remove one of the two"
		errs = append(errs, field.Invalid(path.Child("closeAfterPoll"), true, rule))
	}
	return append(errs, validateModbusQuirks(spec, path)...)
}

// validateModbusQuirks checks the settings that IOModules and profiles share.
func validateModbusQuirks(spec *v1alpha1.IOModuleSpec, path *field.Path) field.ErrorList {
	_, errs := modbusWriteSettings(spec, path)
	if delay := requestDelay(spec); delay < 0 || delay > maxRequestDelay {
		errs = append(errs, field.Invalid(path.Child("requestDelay"), delay.String(), "must be between 0s and "+maxRequestDelay.String()))
	}
	return errs
}
