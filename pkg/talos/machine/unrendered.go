package machine

import (
	"context"
	"reflect"
	"slices"
	"strings"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"

	"github.com/fieldplane/fieldplane/pkg/talos/internal/apid"
)

// Talos starts the control plane components in two steps. It turns the configuration into internal resources with settings, and then
// renders a static pod from those. If the second step fails, Talos reports no error, and the previous pod keeps running.
//
// This file detects such an unrendered pod. Each resource has a version that grows with each change, and the annotations of a pod have
// the versions from which it was rendered. If the API server's settings have version 4 and its pod has 3, the last change has not reached
// it.

// settingVersions has the versions of the resources with settings, by their type. Up to Talos 1.13, a program has one resource. Later it
// has two of the same type: the requested settings from the configuration, and the final settings that Talos derives from them. A pod is
// current if it has the version of either.
type settingVersions map[resource.Type][]string

// unrenderedPods returns the programs whose static pod lacks the current settings. annotations are those of the pods, by program.
func (s *session) unrenderedPods(ctx context.Context, annotations map[string]map[string]string) ([]string, error) {
	settings, err := s.readSettingVersions(ctx)
	if err != nil || settings == nil {
		return nil, err
	}
	hasCurrentSettings := func(program string, kind resource.Type) bool {
		return slices.Contains(settings[kind], annotations[program][constants.AnnotationStaticPodConfigVersion])
	}
	var unrendered []string
	filesVersion := annotations[k8s.APIServerID][constants.AnnotationStaticPodConfigFileVersion]
	if !hasCurrentSettings(k8s.APIServerID, k8s.APIServerConfigType) || !settings.matchFiles(filesVersion) {
		unrendered = append(unrendered, k8s.APIServerID)
	}
	// Check the controller manager and the scheduler only if they have a pod, because a configuration can disable them.
	if annotations[k8s.ControllerManagerID] != nil && !hasCurrentSettings(k8s.ControllerManagerID, k8s.ControllerManagerConfigType) {
		unrendered = append(unrendered, k8s.ControllerManagerID)
	}
	if annotations[k8s.SchedulerID] != nil && !hasCurrentSettings(k8s.SchedulerID, k8s.SchedulerConfigType) {
		return append(unrendered, k8s.SchedulerID), nil // The remaining check could only add the scheduler again.
	}
	if !settings.hasFinalSettings() {
		return unrendered, nil
	}
	// The scheduler's pod can match the final settings while those lag behind the requested ones. So compare these two as well.
	stale, err := s.schedulerIsStale(ctx)
	if err != nil && !apid.NotProvided(err) {
		return nil, err
	}
	if stale {
		unrendered = append(unrendered, k8s.SchedulerID)
	}
	return unrendered, nil
}

// matchFiles reports whether the API server has the current configuration files, such as its audit policy. version is the annotation of its
// pod for these files. Talos builds it by joining the versions of several resources, so that 1, 3 and 2 give "132". The order is:
//
//	up to Talos 1.13  admission, audit policy, a part that depends on the release, scheduler
//	later             admission, audit policy, authorization, authentication, and possibly more
//
// Only the known parts at the beginning and at the end are compared.
func (v settingVersions) matchFiles(version string) bool {
	admissionAndAudit := strings.Join(slices.Concat(v[k8s.AdmissionControlConfigType], v[k8s.AuditPolicyConfigType]), "")
	if v.hasFinalSettings() {
		access := slices.Concat(v[k8s.AuthorizationConfigType], v[k8s.AuthenticationConfigType])
		return strings.HasPrefix(version, admissionAndAudit+strings.Join(access, ""))
	}
	return strings.HasPrefix(version, admissionAndAudit) &&
		strings.HasSuffix(version, strings.Join(v[k8s.SchedulerConfigType], ""))
}

// hasFinalSettings reports whether the node has resources with final settings, as it does after Talos 1.13.
func (v settingVersions) hasFinalSettings() bool { return len(v[k8s.APIServerConfigType]) > 1 }

// schedulerIsStale reports whether the final settings of the scheduler lack values of the requested ones. Talos keeps the previous final
// settings if a requested value has a wrong type.
func (s *session) schedulerIsStale(ctx context.Context) (bool, error) {
	requested, err := safe.StateGetByID[*k8s.SchedulerConfig](ctx, s.cosi, k8s.SchedulerConfigID)
	if err != nil || !requested.TypedSpec().Enabled {
		return false, err
	}
	final, err := safe.StateGetByID[*k8s.SchedulerConfig](ctx, s.cosi, k8s.FinalSchedulerConfigID)
	if state.IsNotFoundError(err) {
		return true, nil
	}
	if err != nil {
		return false, err
	}
	return !includes(final.TypedSpec().Config, requested.TypedSpec().Config), nil
}

// includes reports whether the final settings of the scheduler have all requested values. It descends into nested maps, and skips the keys
// that Talos sets itself.
func includes(final, requestedPart any) bool {
	requested, isMap := requestedPart.(map[string]any)
	if !isMap {
		return reflect.DeepEqual(final, requestedPart)
	}
	have, _ := final.(map[string]any)
	for key, value := range requested {
		setByTalos := slices.Contains([]string{"apiVersion", "kind", "kubeconfig"}, key)
		if !setByTalos && !includes(have[key], value) {
			return false
		}
	}
	return true
}

// readSettingVersions reads the versions from the node. It returns nil for a worker. It does not decode the content of the resources,
// because that differs between releases of Talos.
func (s *session) readSettingVersions(ctx context.Context) (settingVersions, error) {
	versions := settingVersions{}
	for _, kind := range []resource.Type{
		k8s.APIServerConfigType, k8s.ControllerManagerConfigType, k8s.SchedulerConfigType,
		k8s.AdmissionControlConfigType, k8s.AuditPolicyConfigType, k8s.AuthorizationConfigType, k8s.AuthenticationConfigType,
	} {
		const anyID = ""
		all := resource.NewMetadata(k8s.ControlPlaneNamespaceName, kind, anyID, resource.VersionUndefined)
		list, err := s.cosi.List(ctx, all, state.WithListUnmarshalOptions(state.WithSkipProtobufUnmarshal()))
		if err != nil && !apid.NotProvided(err) {
			return nil, err
		}
		for _, item := range list.Items {
			versions[kind] = append(versions[kind], item.Metadata().Version().String())
		}
		// The API server's settings are read first. A node without them is a worker, so skip the other requests.
		if len(versions[k8s.APIServerConfigType]) == 0 {
			return nil, nil
		}
	}
	return versions, nil
}
