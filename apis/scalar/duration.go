package scalar

import (
	"encoding/json"
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
)

// maxDurationLength limits the text of a duration, in bytes.
const maxDurationLength = 32

// Duration is a length of time with a unit, such as 500ms, 60s or 1h30m. The server returns it as it was written.
// +protobuf.options.(gogoproto.goproto_stringer)=false
type Duration struct {
	time.Duration `protobuf:"varint,1,opt,name=duration,casttype=time.Duration"`
	// Spelling is the string that the user wrote, such as "60s". It is empty if that is the canonical form, such as "1m0s". kubectl apply
	// and GitOps tools compare strings, so they would report the canonical form as a change.
	Spelling string `protobuf:"bytes,2,opt,name=spelling"`
}

// Semantic comparisons ignore the spelling, as they do for a resource.Quantity. So an edit from 60s to 1m is stored, but it does not
// increment the generation, and passes every guard.
func init() {
	utilruntime.Must(equality.Semantic.AddFunc(func(a, b Duration) bool { return a.Duration == b.Duration }))
}

// ParseDuration parses a string in the format of time.ParseDuration. Its error is written to follow a field name: "must be a duration ...".
func ParseDuration(text string) (Duration, error) {
	if len(text) > maxDurationLength {
		return Duration{}, fmt.Errorf("must be a duration of at most %d characters, such as 5s, not %.64q", maxDurationLength, text)
	}
	value, err := time.ParseDuration(text)
	if err != nil {
		return Duration{}, fmt.Errorf("must be a duration with a unit, such as 500ms, 5s or 2h, not %q", text)
	}
	if text == value.String() {
		return Duration{Duration: value}, nil
	}
	return Duration{Duration: value, Spelling: text}, nil
}

// Text returns the duration as the user wrote it. If a program has changed the value since then, it returns the canonical text.
func (d Duration) Text() string {
	if d.Spelling != "" {
		if spelled, err := ParseDuration(d.Spelling); err == nil && spelled.Duration == d.Duration {
			return d.Spelling
		}
	}
	return d.String()
}

// UnmarshalJSON reads a string, and keeps its spelling.
func (d *Duration) UnmarshalJSON(data []byte) error {
	var text string
	err := json.Unmarshal(data, &text)
	if err == nil {
		*d, err = ParseDuration(text)
	}
	return err
}

// MarshalJSON writes the result of Text.
func (d Duration) MarshalJSON() ([]byte, error) { return json.Marshal(d.Text()) }

// ToUnstructured returns the value that server-side apply compares.
func (d Duration) ToUnstructured() any { return d.Text() }

// OpenAPISchemaType declares the duration as a string.
func (Duration) OpenAPISchemaType() []string { return []string{"string"} }

// OpenAPISchemaFormat declares no format, because the format "duration" of JSON Schema means ISO 8601.
func (Duration) OpenAPISchemaFormat() string { return "" }
