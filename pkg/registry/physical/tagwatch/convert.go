package tagwatch

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/util/texts"
)

// The maximum lengths of a tag's strings, in bytes. They come from devices and pods, which the server does not trust.
const (
	maxText = 1024
	// maxValue is longer, because JSON replaces each invalid byte of a value with three bytes.
	maxValue = 3 * maxText
)

// limitedKey returns the key of a tag, with names of at most maxText bytes.
func limitedKey(value *runtimeapi.TagValue) runtimeapi.TagKey {
	return runtimeapi.TagKey{ControlModule: texts.CutBytes(value.ControlModule, maxText), Name: texts.CutBytes(value.Name, maxText)}
}

// TagOf converts a tag of a runtime, and limits its strings.
func TagOf(value *runtimeapi.TagValue) physical.TagValue {
	return namedTag(limitedKey(value).Path(), value)
}

// namedTag is TagOf for a caller that already has the name CONTROLMODULE/TAG.
func namedTag(name string, value *runtimeapi.TagValue) physical.TagValue {
	tag := physical.TagValue{
		Tag:             name,
		Quality:         qualityOf(value),
		Status:          value.Status.String(),
		StatusCode:      int64(value.Status),
		EngineeringUnit: texts.CutBytes(value.Unit, maxText),
		IOModule:        texts.CutBytes(value.IOModule, maxText),
		Address:         texts.CutBytes(value.Address, maxValue),
		Access:          physical.Access(texts.CutBytes(value.Access, maxText)),
		Reason:          texts.CutBytes(value.Reason, maxText),
		Message:         texts.CutBytes(value.Message, maxText),
		Text:            texts.CutBytes(value.Text, maxText),
		Implausible:     value.Implausible,
	}
	if value.Value != nil {
		tag.Value = new(texts.CutBytes(*value.Value, maxValue))
	}
	if !value.SourceTime.IsZero() {
		tag.SourceTimestamp = &metav1.MicroTime{Time: value.SourceTime}
	}
	for _, interval := range value.Trend {
		tag.Trend = append(tag.Trend, physical.TagInterval{
			StartedAt: metav1.NewTime(interval.Time), Min: interval.Min, Max: interval.Max, Last: interval.Last,
		})
	}
	return tag
}

func qualityOf(value *runtimeapi.TagValue) physical.TagQuality {
	switch {
	case value.Status.Good():
		return physical.QualityGood
	case value.Status.Uncertain():
		return physical.QualityUncertain
	default:
		return physical.QualityBad
	}
}
