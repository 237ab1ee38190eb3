package validation

import (
	"encoding/hex"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	metavalidation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	kubevalidation "k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/fieldplane/fieldplane/apis/physical"
)

// Limits of spec.probe and spec.modbus.connectDelay. With a timeout above 1 s, a silent device can take longer than 5 s
// to become Fault: see status.faultTime.
const (
	minProbePeriod  = 250 * time.Millisecond
	maxProbePeriod  = 60 * time.Second
	minProbeTimeout = 50 * time.Millisecond
	maxProbeTimeout = 30 * time.Second
	maxConnectDelay = 10 * time.Second
)

// ValidateIOModule checks a new IOModule. Admission checks the Controller that it belongs to.
func ValidateIOModule(module *physical.IOModule) field.ErrorList {
	return append(validateName(&module.ObjectMeta), validateIOModuleSpec(&module.Spec, field.NewPath("spec"))...)
}

// ValidateIOModuleUpdate checks a changed IOModule.
func ValidateIOModuleUpdate(module, _ *physical.IOModule) field.ErrorList {
	return validateIOModuleSpec(&module.Spec, field.NewPath("spec"))
}

// ValidateIOModuleStatusUpdate checks a changed status.
func ValidateIOModuleStatusUpdate(module, _ *physical.IOModule) field.ErrorList {
	path := field.NewPath("status")
	errs := metavalidation.ValidateConditions(module.Status.Conditions, path.Child("conditions"))
	if count := module.Status.ChannelCount; count != nil && *count < 0 {
		errs = append(errs, field.Invalid(path.Child("channelCount"), *count, "must not be negative"))
	}
	return errs
}

// maxOutOfService is the longest time for which a device can be taken out of service.
const maxOutOfService = 7 * 24 * time.Hour

// ValidateOutOfService checks spec.outOfService when it is set or changed. An unchanged value stays valid as time passes. stored is
// nil for a new module.
func ValidateOutOfService(module, stored *physical.IOModule, now time.Time) field.ErrorList {
	outOfService := module.Spec.OutOfService
	if outOfService == nil || stored != nil && equality.Semantic.DeepEqual(stored.Spec.OutOfService, outOfService) {
		return nil
	}
	path := field.NewPath("spec", "outOfService", "until")
	switch left := outOfService.Until.Sub(now); {
	case outOfService.Until.IsZero():
		return field.ErrorList{field.Required(path, "set the time at which the device is back in service at the latest")}
	case left <= 0:
		return field.ErrorList{field.Invalid(path, outOfService.Until.UTC().Format(time.RFC3339), "must be in the future; remove spec.outOfService if the device is back in service")}
	case left > maxOutOfService:
		return field.ErrorList{field.Invalid(path, outOfService.Until.UTC().Format(time.RFC3339), "must be at most 7 days from now; extend it later if necessary")}
	}
	return nil
}

func validateIOModuleSpec(spec *physical.IOModuleSpec, path *field.Path) field.ErrorList {
	errs := validateProtocolMembers(spec, path)
	errs = append(errs, validateAllowedIdentities(spec, path.Child("allowedIdentities"))...)

	if modbus := spec.Modbus; modbus != nil {
		errs = append(errs, validateEndpoint(path.Child("modbus", "endpoint"), modbus.Endpoint, schemeTCP)...)
		errs = append(errs, validateDuration(path.Child("modbus", "connectDelay"), modbus.ConnectDelay, 0, maxConnectDelay)...)
		if modbus.CloseAfterPoll && modbus.ConnectDelay != nil && modbus.ConnectDelay.Duration > 0 {
			errs = append(errs, field.Invalid(path.Child("modbus", "closeAfterPoll"), true, "must be false with connectDelay, because each check would wait for it. Remove one of the two"))
		}
	}
	if opcua := spec.OPCUA; opcua != nil {
		errs = append(errs, validateOPCUA(opcua, path.Child("opcua"))...)
	}
	if ethernetip := spec.Ethernetip; ethernetip != nil {
		errs = append(errs, validateEndpoint(path.Child("ethernetip", "endpoint"), ethernetip.Endpoint, schemeTCP)...)
		errs = append(errs, validateCIPPath(path.Child("ethernetip", "path"), ethernetip.Path)...)
	}
	if placement := spec.ProbePlacement; placement != nil {
		errs = append(errs, validateNodeSelector(placement.NodeSelector, path.Child("probePlacement", "nodeSelector"))...)
	}
	if spec.ProfileRef != nil && spec.Protocol == physical.ProtocolSimulation {
		errs = append(errs, field.Forbidden(path.Child("profileRef"), "must be absent: a simulation declares its own channels"))
	}
	for i := range spec.Channels {
		errs = append(errs, ValidateChannel(&spec.Channels[i], spec, path.Child("channels").Index(i))...)
	}
	errs = append(errs, validateChannelNames(spec.Channels, spec.ProfileRef != nil, path.Child("channels"))...)
	if probe := spec.Probe; probe != nil {
		errs = append(errs, validateDuration(path.Child("probe", "period"), probe.Period, minProbePeriod, maxProbePeriod)...)
		errs = append(errs, validateDuration(path.Child("probe", "timeout"), probe.Timeout, minProbeTimeout, maxProbeTimeout)...)
	}
	return errs
}

// validateProtocolMembers checks that only the field of the module's protocol is set.
func validateProtocolMembers(spec *physical.IOModuleSpec, path *field.Path) field.ErrorList {
	var errs field.ErrorList
	for _, member := range []struct {
		protocol physical.Protocol
		set      bool
		optional bool
	}{
		{protocol: physical.ProtocolModbus, set: spec.Modbus != nil},
		{protocol: physical.ProtocolOPCUA, set: spec.OPCUA != nil},
		{protocol: physical.ProtocolEtherNetIP, set: spec.Ethernetip != nil},
		{protocol: physical.ProtocolSimulation, set: spec.Simulation != nil, optional: true},
	} {
		child := path.Child(string(member.protocol))
		switch {
		case spec.Protocol == member.protocol && !member.set && !member.optional:
			errs = append(errs, field.Required(child, `spec.protocol is "`+string(spec.Protocol)+`": set its connection settings here`))
		case spec.Protocol != member.protocol && member.set:
			errs = append(errs, field.Forbidden(child, `spec.protocol is "`+string(spec.Protocol)+`": remove this field, or set spec.protocol to "`+string(member.protocol)+`"`))
		}
	}
	return errs
}

// validateOPCUA checks that security and identity fit together. A password is sent in clear text only if the user
// allows it explicitly.
func validateOPCUA(opcua *physical.OPCUAConnection, path *field.Path) field.ErrorList {
	errs := validateEndpoint(path.Child("endpoint"), opcua.Endpoint, schemeOPCTCP)

	policyNone := opcua.SecurityPolicy == physical.OPCUASecurityPolicyNone
	modeNone := opcua.SecurityMode == physical.OPCUASecurityModeNone
	switch {
	case policyNone && !modeNone && opcua.SecurityMode != "":
		errs = append(errs, field.Invalid(path.Child("securityMode"), opcua.SecurityMode, `must be None when securityPolicy is None`))
	case modeNone && !policyNone && opcua.SecurityPolicy != "":
		errs = append(errs, field.Invalid(path.Child("securityMode"), opcua.SecurityMode, `must be Sign or SignAndEncrypt when securityPolicy is `+string(opcua.SecurityPolicy)+`; or set securityPolicy to None`))
	}

	userName, credentials := path.Child("userName"), path.Child("credentialsKey")
	switch opcua.Identity {
	case physical.OPCUAIdentityUserName:
		if opcua.UserName == "" {
			errs = append(errs, field.Required(userName, "identity is UserName"))
		}
		if opcua.CredentialsKey == "" {
			errs = append(errs, field.Required(credentials, "identity is UserName: name the key of the Secret fieldplane-device-credentials that contains the password"))
		}
		// With a trusted certificate, the driver encrypts the password, or sends none if the server wants clear text.
		if policyNone && !opcua.AllowInsecureAuth && opcua.TrustedThumbprint == "" && opcua.TrustedCertificateKey == "" {
			errs = append(errs, field.Invalid(path.Child("securityPolicy"), opcua.SecurityPolicy, "sends the password in clear text: choose another policy, set trustedThumbprint, or set allowInsecureAuth: true"))
		}
	case physical.OPCUAIdentityCertificate:
		if opcua.CredentialsKey == "" {
			errs = append(errs, field.Required(credentials, "identity is Certificate: name the key of the Secret fieldplane-device-credentials that contains the PEM certificate and key"))
		}
		if opcua.UserName != "" {
			errs = append(errs, field.Invalid(userName, opcua.UserName, "must be absent when identity is Certificate"))
		}
	case physical.OPCUAIdentityAnonymous:
		if opcua.UserName != "" {
			errs = append(errs, field.Invalid(userName, opcua.UserName, "must be absent when identity is Anonymous; set identity to UserName"))
		}
		if opcua.CredentialsKey != "" {
			errs = append(errs, field.Invalid(credentials, opcua.CredentialsKey, "must be absent when identity is Anonymous; set identity to UserName or Certificate"))
		}
	}

	for _, key := range []struct {
		path  *field.Path
		value string
	}{{credentials, opcua.CredentialsKey}, {path.Child("trustedCertificateKey"), opcua.TrustedCertificateKey}} {
		if key.value == "" {
			continue
		}
		for _, rule := range kubevalidation.IsConfigMapKey(key.value) {
			errs = append(errs, field.Invalid(key.path, key.value, "must be a key of a Secret: "+rule))
		}
	}

	if strings.HasSuffix(opcua.CredentialsKey, ".endpoints") {
		errs = append(errs, field.Invalid(credentials, opcua.CredentialsKey, "must not end with .endpoints: such a key lists the servers that may receive the credentials of another key"))
	}

	if print := opcua.TrustedThumbprint; print != "" {
		// Tools print thumbprints with or without colons, and in upper or lower case.
		raw, err := hex.DecodeString(strings.ReplaceAll(print, ":", ""))
		if err != nil || len(raw) != 20 && len(raw) != 32 {
			errs = append(errs, field.Invalid(path.Child("trustedThumbprint"), print, "must be the SHA-1 (40 digits) or SHA-256 (64 digits) of the server certificate in hexadecimal"))
		}
	}
	return errs
}
