package view

import (
	"os"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
	"github.com/fieldplane/fieldplane/pkg/driver"
)

// Req: U-02
func TestEachDriverReasonHasShortSentence(t *testing.T) {
	source, err := os.ReadFile("../../driver/reason.go")
	require.NoError(t, err)
	reasons := regexp.MustCompile(`Reason = "(\w+)"`).FindAllStringSubmatch(string(source), -1)
	require.NotEmpty(t, reasons)
	status := driver.StatusBadNoCommunication.String()
	general := qualityProblem(physical.QualityBad, status, "")
	for _, reason := range reasons {
		problem := qualityProblem(physical.QualityBad, status, reason[1])
		assert.Regexp(t, `^The device [a-z][A-Za-z :]{5,60}\.$`, problem, reason[1])
		assert.NotEqual(t, general, problem, reason[1])
	}
}

// Req: U-02
func TestBadValueHasShortSentence(t *testing.T) {
	for _, test := range []struct {
		quality               physical.TagQuality
		status, message, want string
	}{
		{physical.QualityBad, "Bad_NoCommunication", "Refused: a message has no effect", "The device sends no current value."},
		{physical.QualityBad, "Bad_NotReadable", "the tag is write-only", "The value cannot be read."},
		{physical.QualityBad, "Bad_WaitingForInitialData", "not read yet", "The value is not read yet."},
		{physical.QualityBad, "Bad_SensorFailure", "the wire is broken", "Failed or out of range."},
		{physical.QualityBad, "0x80AB0000", "", "The device has no usable value."},
		{physical.QualityUncertain, "0x40930000", "", "The device reports an uncertain value."},
	} {
		tag := physical.TagValue{Quality: test.quality, Status: test.status, Message: test.message}
		assert.Equal(t, test.want, valueOf(&tag, snapshot.Declaration{}).Problem)

		channels := []physical.ModuleChannel{{Quality: test.quality, Status: test.status, Message: test.message}}
		ExplainChannels(channels)
		assert.Equal(t, test.want, channels[0].Problem)
	}
}

// Req: A-12, U-02
func TestReasonExplainsLostDevice(t *testing.T) {
	tag := physical.TagValue{Quality: physical.QualityBad, Status: "Bad_NoCommunication", Reason: string(driver.ReasonRefused)}
	assert.Equal(t, "The device refuses the connection.", valueOf(&tag, snapshot.Declaration{}).Problem)
}

// Req: U-02
func TestOnlyRefusedChannelHasProblem(t *testing.T) {
	channels := []physical.ModuleChannel{{Problem: string(driver.ReasonDeviceFailure)}, {Quality: physical.QualityGood}, {}}
	ExplainChannels(channels)
	have := names(channels, func(channel physical.ModuleChannel) string { return channel.Problem })
	assert.Equal(t, []string{"The device reports a failure.", "", ""}, have)
}
