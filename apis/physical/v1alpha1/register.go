package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// GroupName is the API group.
const GroupName = "physical.fieldplane.dev"

// SchemeGroupVersion is this version of the group.
var SchemeGroupVersion = schema.GroupVersion{Group: GroupName, Version: "v1alpha1"}

var (
	// SchemeBuilder collects what AddToScheme registers; generated code adds to it.
	SchemeBuilder      = runtime.NewSchemeBuilder(addKnownTypes, addDefaultingFuncs, addFieldLabelConversions, addQueryDecoders)
	localSchemeBuilder = &SchemeBuilder
	// AddToScheme registers this version of the group with its defaults and conversions.
	AddToScheme = localSchemeBuilder.AddToScheme
)

// Kind qualifies a kind with the group.
func Kind(kind string) schema.GroupKind {
	return SchemeGroupVersion.WithKind(kind).GroupKind()
}

// Resource qualifies a resource with the group.
func Resource(resource string) schema.GroupResource {
	return SchemeGroupVersion.WithResource(resource).GroupResource()
}

func addKnownTypes(scheme *runtime.Scheme) error {
	scheme.AddKnownTypes(SchemeGroupVersion,
		&IOModule{}, &IOModuleList{},
		&Controller{}, &ControllerList{},
		&ControlModule{}, &ControlModuleList{},
		&Unit{}, &UnitList{},
		&DeviceProfile{}, &DeviceProfileList{},
		&DeviceScan{}, &DeviceScanList{},
		&Alarm{}, &AlarmList{}, &AlarmAcknowledgeRequest{}, &AlarmShelveRequest{},
		&OverrideRequest{},
		&JournalRecord{}, &JournalRecordList{},
		&IOModuleChannels{}, &ChannelListOptions{},
		&UnitCommand{}, &UnitTags{}, &TagListOptions{},
	)
	metav1.AddToGroupVersion(scheme, SchemeGroupVersion)
	return nil
}

func addDefaultingFuncs(scheme *runtime.Scheme) error {
	return RegisterDefaults(scheme)
}
