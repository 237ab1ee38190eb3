package frontend

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"

	"github.com/siderolabs/gen/xslices"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/util/prose"
	"github.com/fieldplane/fieldplane/pkg/util/shortlist"
)

const (
	// maxManifestBytes is a little less than the largest ControlModule. kubectl apply stores a second copy, so it allows half of that.
	maxManifestBytes = 480 << 10
	// maxNamedChannels is the number of channels without a tag that a message names.
	maxNamedChannels = 10
)

// TagRequest asks for the manifest of a ControlModule with tags for channels of a device.
type TagRequest struct {
	Target
	Module string
	// Picks has the outputs first, because HOLD writes them in the declared order.
	Picks []Pick
	// Unit is empty if the user fills it in later. OmitUnit leaves it out even if it is new.
	Unit     string
	OmitUnit bool
	// Name is the user's name for the ControlModule. The default depends on the Unit and the tags, so that two manifests for one commit
	// have different names. With WholeDevice, the default is the name of the IOModule.
	Name        string
	WholeDevice bool
	// MayExtend allows a manifest that adds tags or safe values to an existing ControlModule.
	MayExtend bool
}

// TagManifest has objects, and sentences about them that come from the same reads.
type TagManifest struct {
	Objects []runtime.Object
	Notes   []string
}

// Plan returns the ControlModule, and its Unit if that is new. No object of the cluster loses a setting if the user applies them.
func (r TagRequest) Plan(ctx context.Context) (TagManifest, error) {
	part, notes, err := r.controlModule()
	if err != nil {
		return TagManifest{}, err
	}
	aboutName, err := r.setName(ctx, part)
	if err != nil {
		return TagManifest{}, err
	}
	unit, aboutUnit, err := r.newUnit(ctx)
	if err != nil {
		return TagManifest{}, err
	}
	notes = append([]string{aboutName, aboutUnit}, notes...)
	return TagManifest{Objects: append(unit, part), Notes: append(notes, GitNotChecked)}, nil
}

// controlModule returns the ControlModule without a name.
func (r TagRequest) controlModule() (part *physical.ControlModule, notes []string, err error) {
	if r.Unit != "" {
		if err := checkName("Unit", r.Unit); err != nil {
			return nil, nil, err
		}
	}
	tags, leftOut, err := tagsOf(r.Module, r.Picks)
	if err != nil {
		return nil, nil, err
	}
	list := "List the channels with: " + prose.PluginCommand(r.Namespace, "device channels", Clean(r.Module), "-o wide")
	switch {
	case len(r.Picks) == 0:
		return nil, nil, NewError("no channel of the device is selected", list)
	case len(tags) == 0:
		return nil, nil, NewError("no tag is possible for "+shortlist.Join(leftOut, maxNamedChannels), list)
	case len(leftOut) > 0:
		notes = append(notes, "Without a tag: "+shortlist.Join(leftOut, maxNamedChannels)+".")
	}
	switch encoded, _ := json.Marshal(tags); {
	case len(encoded) > maxManifestBytes:
		return nil, nil, NewError("the tags are too large for one ControlModule: select fewer channels", list)
	case len(encoded) > maxManifestBytes/2:
		notes = append(notes, "The manifest is large: use kubectl apply --server-side.")
	}
	return &physical.ControlModule{
		TypeMeta:   TypeMeta("ControlModule"),
		ObjectMeta: metav1.ObjectMeta{Namespace: r.Namespace},
		Spec:       physical.ControlModuleSpec{UnitRef: physical.UnitReference{Name: r.Unit}, Tags: tags},
	}, notes, nil
}

// setName gives the ControlModule the user's name, or the first of NAME, NAME-2, NAME-3 and so on that replaces nothing. It returns a
// sentence about the result.
func (r TagRequest) setName(ctx context.Context, part *physical.ControlModule) (string, error) {
	writer, err := r.existingWriter(ctx, part)
	if err != nil {
		return "", err
	}
	base := cmp.Or(r.Name, writer)
	if base == "" {
		base = r.defaultName(ctx, part)
	}
	if err := checkName("ControlModule", base); err != nil {
		return "", err
	}
	tags := prose.Count(len(part.Spec.Tags), "tag")
	part.Name = base
	for n := 2; ; n++ {
		existing, err := r.Client.PhysicalV1alpha1().ControlModules(r.Namespace).Get(ctx, part.Name, metav1.GetOptions{})
		switch {
		case apierrors.IsNotFound(err) && part.Name != base:
			return fmt.Sprintf("ControlModule %s exists and keeps its tags, so the new one is %s. It has %s.", base, part.Name, tags), nil
		case apierrors.IsNotFound(err):
			return fmt.Sprintf("ControlModule %s is new, and has %s.", part.Name, tags), nil
		case err != nil:
			return "", Explain(err, "check that the manifest replaces nothing", "get on controlmodules, as in the ClusterRole "+ViewRole)
		case unchanged(part, existing):
			return fmt.Sprintf("ControlModule %s exists with the same %s, so the manifest does not change it.", part.Name, tags), nil
		case r.MayExtend && extends(part, existing):
			return fmt.Sprintf("ControlModule %s exists. The manifest keeps its tags, and has %s.", part.Name, tags), nil
		case r.Name != "":
			return "", NewError(
				fmt.Sprintf("ControlModule %s of Unit %s exists, and the manifest would replace it: choose another name",
					existing.Name, existing.Spec.UnitRef.Name),
				"Change --name, or edit that ControlModule.")
		case r.Unit != "" && part.Spec.Tags[0].SafeValue != nil:
			// The user may have forgotten to repeat the safe values of the existing one.
			return "", NewError(
				fmt.Sprintf("the manifest would remove settings of ControlModule %s of Unit %s", existing.Name, existing.Spec.UnitRef.Name),
				"Repeat each --safe-value, or edit that ControlModule. For a second one, add --name.")
		}
		part.Name = withSuffix(base, strconv.Itoa(n))
	}
}

// existingWriter returns the name of the ControlModule that already writes outputs of the new one, or "". A second writer would block
// START, so it returns an error unless the new ControlModule can extend that one.
func (r TagRequest) existingWriter(ctx context.Context, part *physical.ControlModule) (name string, err error) {
	outputs := map[string]bool{}
	for _, tag := range part.Spec.Tags {
		if tag.SafeValue != nil {
			outputs[sourceOf(tag)] = true
		}
	}
	if len(outputs) == 0 {
		return "", nil
	}
	stored, err := r.Client.PhysicalV1alpha1().ControlModules(r.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return "", Explain(err, "check that no other tag writes the outputs", "list on controlmodules, as in the ClusterRole "+ViewRole)
	}
	writesOutput := func(tag physical.Tag) bool {
		writes := tag.Access.Writable() || tag.SafeValue != nil
		return writes && tag.IOModuleRef.Name == r.Module && outputs[sourceOf(tag)]
	}
	for _, existing := range stored.Items {
		i := slices.IndexFunc(existing.Spec.Tags, writesOutput)
		if i < 0 {
			continue
		}
		if mayHaveName := cmp.Or(name, r.Name, existing.Name) == existing.Name; !mayHaveName || !extends(part, &existing) {
			return "", NewError(
				fmt.Sprintf("ControlModule %s of Unit %s already writes %s, and an output can have only one writer",
					existing.Name, existing.Spec.UnitRef.Name, Clean(existing.Spec.Tags[i].Name)),
				"Remove that --safe-value, or edit that ControlModule. To extend it, keep its name, Unit, channels and safe values.")
		}
		name = existing.Name
	}
	return name, nil
}

// defaultName returns a name that does not depend on the order of the tags, or on their safe values.
func (r TagRequest) defaultName(ctx context.Context, part *physical.ControlModule) string {
	if r.WholeDevice {
		return r.Module
	}
	// If the ControlModule with the name of the IOModule has just these tags, do not declare them a second time. After an error, the
	// other name is still checked.
	existing, err := r.Client.PhysicalV1alpha1().ControlModules(r.Namespace).Get(ctx, r.Module, metav1.GetOptions{})
	if err == nil && len(existing.Spec.Tags) == len(part.Spec.Tags) && extends(part, existing) {
		return r.Module
	}
	sources := xslices.Map(part.Spec.Tags, sourceOf)
	slices.Sort(sources)
	return withSuffix(r.Module, shortHash(append(sources, r.Unit)...))
}

// extends reports whether a ControlModule has all settings of an existing one, apart from the safe values that it sets.
func extends(printed, existing *physical.ControlModule) bool {
	printed, existing = printed.DeepCopy(), existing.DeepCopy()
	physical.SetObjectDefaults_ControlModule(printed)
	physical.SetObjectDefaults_ControlModule(existing)
	byName := xslices.ToMap(printed.Spec.Tags, func(tag physical.Tag) (string, physical.Tag) { return tag.Name, tag })
	for _, previous := range existing.Spec.Tags {
		tag := byName[previous.Name]
		if tag.SafeValue != nil {
			previous.SafeValue, previous.Access, previous.DataType = tag.SafeValue, tag.Access, cmp.Or(previous.DataType, tag.DataType)
		}
		if !equality.Semantic.DeepEqual(tag, previous) {
			return false
		}
	}
	existing.Spec.Tags = printed.Spec.Tags
	return equality.Semantic.DeepEqual(printed.Spec, existing.Spec)
}

// unchanged reports whether an existing ControlModule has the specification of a printed one.
func unchanged(printed, existing *physical.ControlModule) bool {
	printed, existing = printed.DeepCopy(), existing.DeepCopy()
	physical.SetObjectDefaults_ControlModule(printed)
	physical.SetObjectDefaults_ControlModule(existing)
	return equality.Semantic.DeepEqual(printed.Spec, existing.Spec)
}

// newUnit returns an empty Unit if none has the name, and a sentence about it. Applied to an existing Unit, it would remove the settings.
func (r TagRequest) newUnit(ctx context.Context) ([]runtime.Object, string, error) {
	if r.Unit == "" {
		return nil, "Before you apply it, set spec.unitRef.name to the Unit, or add --unit UNIT.", nil
	}
	existing, err := r.Client.PhysicalV1alpha1().Units(r.Namespace).Get(ctx, r.Unit, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err) && r.OmitUnit:
		return nil, fmt.Sprintf("Unit %s does not exist, and is left out. The tags are read when it exists.", r.Unit), nil
	case apierrors.IsNotFound(err):
		unit := &physical.Unit{TypeMeta: TypeMeta("Unit"), ObjectMeta: metav1.ObjectMeta{Namespace: r.Namespace, Name: r.Unit}}
		return []runtime.Object{unit}, fmt.Sprintf("Unit %s is new, so the manifest creates it.", r.Unit), nil
	case apierrors.IsForbidden(err):
		return nil, fmt.Sprintf("Unit %s is left out, because you may not check whether it exists.", r.Unit), nil
	case err != nil:
		return nil, "", Explain(err, "check whether the Unit exists", "get on units, as in the ClusterRole "+ViewRole)
	case existing.DeletionTimestamp != nil:
		return nil, "", NewError(fmt.Sprintf("Unit %s is being deleted: wait until it is gone, or choose another Unit", r.Unit),
			"See what it waits for: "+prose.PluginCommand(r.Namespace, "status", r.Unit))
	}
	return nil, fmt.Sprintf("Unit %s exists, so the manifest leaves it out. If it is not Idle, unlock it first.", r.Unit), nil
}
