package frontend

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/validation/manifest"
)

func discovered(name, address, deviceType string, count int32) physical.ModuleChannel {
	return physical.ModuleChannel{
		Name: name, Address: address, DataType: physical.DataTypeString, DeviceType: deviceType, Count: count,
		Source: physical.ChannelFromDevice,
	}
}

func requestFor(names string, existing ...runtime.Object) TagRequest {
	request := TagRequest{Target: Target{Client: fake.NewSimpleClientset(existing...), Namespace: "site-a"}, Module: "plc", Unit: "oven"}
	for name := range strings.FieldsSeq(names) {
		request.Picks = append(request.Picks, Pick{Channel: physical.ModuleChannel{Name: name}})
	}
	return request
}

func planned(t *testing.T, request TagRequest) *physical.ControlModule {
	t.Helper()
	plan, err := request.Plan(t.Context())
	require.NoError(t, err)
	return plan.Objects[len(plan.Objects)-1].(*physical.ControlModule)
}

// Req: F-07
func TestElementsOfArraysBecomeTags(t *testing.T) {
	declared := physical.ModuleChannel{Name: "t", Address: "holding:9[0]", DataType: physical.DataTypeInt16, Count: 2}
	grid := discovered("G", "G[0,0]", "INT[2,2]", 4)
	long := discovered("L", "L[0]", "DINT", 1<<30)
	withNodes := discovered("T", "ns=3;s=T", "String", 10)
	withNodes.Problem = string(driver.ReasonElementsListed)
	for _, test := range []struct {
		channel physical.ModuleChannel
		// want has the channel or address of each tag. problem is a part of the error, or of the reason why there is none.
		elements, shownType, want, problem string
	}{
		{declared, "", "int16[2]", "t[0] t[1]", ""},
		{declared, "2", "int16[2]", "", `no elements "2": write indexes such as 0-1`},
		{declared, "1-0", "int16[2]", "", "no elements"},
		{discovered("R", "R[0]", "STRING", 2), "", "string[2]", "R[0] R[1]", ""},
		{grid, "", "string[2,2]", "G[0,0] G[0,1] G[1,0] G[1,1]", ""},
		{grid, "1, 0 - 1  0,0", "string[2,2]", "G[1,0] G[1,1] G[0,0]", ""},
		{grid, "3", "string[2,2]", "", "such as 0-1,0-1"},
		{withNodes, "", "string[10]", "", "listed as channels, so select those"},
		{withNodes, "0-1", "string[10]", "", "listed as channels, so select those"},
		{long, "", "string[1073741824]", "", "does not fit"},
		{long, "7-8, 5000 7", "string[1073741824]", "L[7] L[8] L[5000]", ""},
		{long, "x", "string[1073741824]", "", `L[1073741824] has no elements "x": write indexes such as 0-9`},
		{long, "0-999999999", "string[1073741824]", "", "at most 1024"},
		{discovered("P/A[0]", "ns=2;s=A[0]", "String", 2), "", "string[2]", "ns=2;s=A[0][0] ns=2;s=A[0][1]", ""},
		{discovered("A", "ns=2;i=5", "String[1]", 1), "", "string[1]", "ns=2;i=5[0]", ""},
		{discovered("A", "ns=2;i=5", "String[]", 0), "", "string[]", "", "length is unknown"},
		{discovered("A", "ns=2;i=5", "String[]", 0), "40", "string[]", "ns=2;i=5[40]", ""},
		{discovered("A", "ns=2;i=5", "String[,]", 0), "1,2", "string[,]", "ns=2;i=5[1,2]", ""},
		{discovered("A", "ns=2;i=5", "String[2,2,2,2]", 16), "", "string[2,2,2,2]", "", "more than 3 dimensions"},
		{discovered("A", "ns=2;i=5", "STRING[20]", 1), "", "string", "ns=2;i=5", ""},
		{discovered("A", "ns=2;i=5", "String", 1), "0", "string", "", "not an array"},
		{physical.ModuleChannel{Name: "m", DeviceType: "Motor[2,3]", Count: 6}, "", "Motor[2,3]", "", "not a number"},
	} {
		assert.Equal(t, test.shownType, ChannelType(test.channel))
		tags, leftOut, err := tagsOf("plc", []Pick{{Channel: test.channel, Elements: test.elements}})
		var sources []string
		for _, tag := range tags {
			sources = append(sources, cmp.Or(tag.Channel, tag.Address))
		}
		assert.Equal(t, test.want, strings.Join(sources, " "), test)
		assert.Contains(t, fmt.Sprint(err, leftOut), cmp.Or(test.problem, "<nil> []"), test)
	}
}

// Req: F-07
func TestLongArrayBlocksNoOtherChannel(t *testing.T) {
	request := requestFor("speed")
	request.Picks = append([]Pick{{Channel: discovered("L", "L[0]", "DINT", MaxTags)}}, request.Picks...)
	plan, err := request.Plan(t.Context())
	require.NoError(t, err)
	assert.Contains(t, plan.Notes[0], "has 1 tag.")
	assert.Contains(t, plan.Notes[2], "Without a tag: L (it does not fit")
}

// Req: F-07
func TestDefaultNameFollowsChannelsAndUnit(t *testing.T) {
	name := planned(t, requestFor("a b")).Name
	assert.Equal(t, name, planned(t, requestFor("b a")).Name)
	otherUnit := requestFor("a b")
	otherUnit.Unit = "press"
	for _, request := range []TagRequest{requestFor("a"), requestFor("a b c"), otherUnit} {
		assert.NotEqual(t, name, planned(t, request).Name)
	}
	declared := planned(t, requestFor("a b"))
	declared.Name = "plc"
	assert.Equal(t, "plc", planned(t, requestFor("a b", declared)).Name)
	assert.NotEqual(t, "plc", planned(t, requestFor("a b c", declared)).Name)
}

// Req: F-07, S-16
func TestManifestReplacesNoObject(t *testing.T) {
	same := planned(t, requestFor("a b"))
	edited := same.DeepCopy()
	edited.Spec.Tags[0].Alarm = &physical.TagAlarm{}
	fewer := same.DeepCopy()
	fewer.Spec.Tags = fewer.Spec.Tags[:1]
	unit := &physical.Unit{ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "oven"}}
	deleted := unit.DeepCopy()
	deleted.DeletionTimestamp = new(metav1.Unix(1, 0))
	for _, test := range []struct {
		existing runtime.Object
		edit     func(*TagRequest)
		// want has the names of the objects, with N for the default name. says is a part of the notes or of the error.
		want, says string
	}{
		{nil, nil, "oven N", "Unit oven is new"},
		{nil, func(r *TagRequest) { r.OmitUnit = true }, "N", "does not exist, and is left out"},
		{unit, nil, "N", "Unit oven exists"},
		{deleted, nil, "", "is being deleted"},
		{same, nil, "oven N", "does not change it"},
		{same, func(r *TagRequest) { r.Name = same.Name }, "oven N", "does not change it"},
		{edited, nil, "oven N-2", "keeps its tags"},
		{edited, func(r *TagRequest) { r.Name = same.Name }, "", "would replace it"},
		{edited, func(r *TagRequest) { r.MayExtend = true }, "oven N-2", "keeps its tags"},
		{fewer, nil, "oven N-2", "keeps its tags"},
		{fewer, func(r *TagRequest) { r.MayExtend = true }, "oven N", "The manifest keeps its tags"},
		{nil, func(r *TagRequest) { r.Name = "Härteofen" }, "", "such as haerteofen"},
	} {
		request := requestFor("a b")
		if test.existing != nil {
			request = requestFor("a b", test.existing)
		}
		if test.edit != nil {
			test.edit(&request)
		}
		plan, err := request.Plan(t.Context())
		var names []string
		for _, object := range plan.Objects {
			names = append(names, strings.Replace(object.(metav1.Object).GetName(), same.Name, "N", 1))
		}
		assert.Equal(t, test.want, strings.Join(names, " "), test.says)
		assert.Contains(t, fmt.Sprint(plan.Notes, err), test.says)
	}
}

// Req: F-07, S-16
func TestOutputGetsNoSecondWriter(t *testing.T) {
	// The first channel is the output.
	withOutput := func(names string, existing ...runtime.Object) TagRequest {
		request := requestFor(names, existing...)
		request.Picks[0].SafeValue = new("0")
		request.MayExtend = true
		return request
	}
	writer := planned(t, withOutput("a b"))
	assert.Equal(t, writer.Name, planned(t, withOutput("a b c", writer)).Name)
	assert.NotEqual(t, writer.Name, planned(t, withOutput("b a c", writer)).Name, "another output")
	otherDevice := withOutput("a", writer)
	otherDevice.Module = "drive"
	assert.NotEqual(t, writer.Name, planned(t, otherDevice).Name)

	otherName := withOutput("a b c", writer)
	otherName.Name = "other"
	otherUnit := withOutput("a b", writer)
	otherUnit.Unit = "press"
	second := planned(t, withOutput("c"))
	second.Name = "a-second"
	twoWriters := withOutput("a b c", writer, second)
	twoWriters.Picks[2].SafeValue = new("0")
	for _, request := range []TagRequest{withOutput("a c", writer), otherName, otherUnit, twoWriters} {
		_, err := request.Plan(t.Context())
		assert.ErrorContains(t, err, "ControlModule "+writer.Name+" of Unit oven already writes a")
	}
}

// Req: F-07
func TestRandomChannelsGiveValidManifests(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	names := []string{"a", "a-2", "a[0]", "", "Öl/Druck", strings.Repeat("电", 100), "x" + strings.Repeat("电", 100)}
	for range 100 {
		request := requestFor("")
		request.Module = strings.Repeat("m", 1+252*random.IntN(2))
		want := 0
		for i := range 1 + random.IntN(12) {
			count := 1 + random.IntN(3)
			want += count
			channel := discovered(names[random.IntN(len(names))], fmt.Sprint("ns=2;i=", i), "String", int32(count))
			request.Picks = append(request.Picks, Pick{Channel: channel})
		}
		part := planned(t, request)
		require.Len(t, part.Spec.Tags, want)
		body, err := json.Marshal(part)
		require.NoError(t, err)
		require.Empty(t, manifest.Check(t.Context(), body, &physical.ControlModule{}, "site-a"))
	}
}

// Req: F-08
func TestScannedDevicesGetOneNameEach(t *testing.T) {
	scan := &physical.DeviceScan{ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "a"}}
	for _, port := range []string{"502", "503"} {
		scan.Status.Devices = append(scan.Status.Devices, physical.FoundDevice{
			Protocol: physical.ProtocolModbus, Endpoint: "tcp://192.0.2.7:" + port, UnitID: new(int32(1)),
			Identity: &physical.DeviceIdentity{Product: "Härteofen - 2"},
		})
	}
	addition := Addition{Target: requestFor("", scan).Target, Scan: "a"}
	plan := func(device string) *physical.IOModule {
		addition.Devices = []string{device}
		objects, err := addition.Plan(t.Context())
		require.NoError(t, err)
		return objects[0].(*physical.IOModule)
	}
	assert.Equal(t, "haerteofen-2-192-0-2-7-2", plan("192.0.2.7:503").Name)
	first, simultaneous := plan("192.0.2.7:502"), plan("192.0.2.7:502")
	assert.Equal(t, "haerteofen-2-192-0-2-7", first.Name)
	require.NoError(t, addition.Create(t.Context(), first))
	assert.ErrorContains(t, addition.Create(t.Context(), simultaneous), "has just created")
	assert.Equal(t, "haerteofen-2-192-0-2-7-2", plan("192.0.2.7:503").Name)
}
