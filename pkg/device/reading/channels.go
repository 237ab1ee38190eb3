package reading

import (
	"context"
	"fmt"
	"time"

	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
)

const (
	// Portion is the usual number of channels in one read. Between two reads, checks and other clients can use the connection.
	Portion = 25
	// readTime is the time after which no new portion starts.
	readTime = 10 * time.Second
)

// Result is the value of a channel in engineering units, as text, with its status.
type Result struct {
	// Value is nil if the device has no usable value. Message is the reason.
	Value *string `json:"value,omitempty"`
	// Text is the channel's text for the value.
	Text    string            `json:"text,omitempty"`
	Status  driver.StatusCode `json:"status"`
	Message string            `json:"message,omitempty"`
	// WholeArray is true for an array that is not read, because it has no single value. That is no fault, so users get no quality.
	WholeArray bool `json:"wholeArray,omitempty"`
}

// Read reads channels like driver.Device.
type Read func(ctx context.Context, channels []driver.Channel) ([]driver.Sample, error)

// Channels reads the values of listed channels of an IOModule once, and returns one result for each. A declared channel has its declared
// settings. Write-only channels, and those that the device refused at its discovery, are not read.
func Channels(
	ctx context.Context, c clock.PassiveClock, module *v1alpha1.IOModuleSpec, list []driver.ChannelInfo, portion int, read Read,
) []Result {
	results := make([]Result, len(list))
	declared := plantconfig.ChannelsOf(module)
	var points []*Point
	// targets[n] is the entry of results that gets the value of points[n].
	var targets []*Result
	for i, info := range list {
		point, refused := pointOf(declared, info)
		if refused != nil {
			results[i] = *refused
			continue
		}
		points = append(points, &point)
		targets = append(targets, &results[i])
	}
	started := c.Now()
	if protocol.Subscribes(module) && len(points) > portion {
		// Start the subscriptions of all channels at once, so that each portion need not wait for its own. Ignore an error, because the
		// reads below report it again.
		_, _ = read(driver.WithRead(ctx, driver.ReadOptions{WithoutWaiting: true}), NewBatch(points).Channels)
	}
	for from := 0; from < len(points); from += portion {
		to := min(from+portion, len(points))
		if c.Since(started) >= readTime {
			setAll(targets[from:], Result{
				Status:  driver.StatusBadWaitingForInitialData,
				Message: fmt.Sprintf("not read: the device needs more than %s for all these channels. Select fewer", readTime),
			})
			break
		}
		samples, err := NewBatch(points[from:to]).Read(ctx, read)
		if err != nil {
			// Give up on all remaining channels, because each further request to an unresponsive device would wait for its timeout.
			setAll(targets[from:], Result{Status: driver.StatusBadNoCommunication, Message: driver.CauseOf(err)})
			break
		}
		for n := from; n < to; n++ {
			*targets[n] = points[n].result(samples[n-from])
		}
	}
	return results
}

func setAll(targets []*Result, result Result) {
	for _, target := range targets {
		*target = result
	}
}

func (p *Point) result(sample driver.Sample) Result {
	value, status, message := p.Convert(sample)
	r := Result{Status: status, Message: message}
	if value.Exists() {
		text := value.Text()
		r.Value = &text
		r.Text = p.TextFor(text)
	}
	return r
}

// pointOf returns how a listed channel is read, or the result of a channel that is not read.
func pointOf(declared plantconfig.Channels, info driver.ChannelInfo) (Point, *Result) {
	switch {
	case info.Access == driver.AccessWrite:
		return Point{}, &Result{Status: driver.StatusBadNotReadable, Message: "the channel is write-only"}
	case info.Problem == driver.ReasonElementsListed:
		return Point{}, wholeArray(info.Message)
	case info.Problem != "":
		return Point{}, &Result{Status: driver.StatusOf(&driver.Error{Reason: info.Problem, Responded: true}), Message: info.Message}
	case !info.Declared && info.Dimensions() != nil:
		first := info.Element(driver.FirstIndex(info.Dimensions()))
		return Point{}, wholeArray("the channel is an array, but a tag has one value: use an element, such as " + first)
	}
	tag := plantconfig.Tag{Channel: info.Name}
	if !info.Declared {
		tag = plantconfig.Tag{Address: info.Address, DataType: v1alpha1.DataType(info.DataType)}
	}
	resolved, problem := declared.Resolve(&tag)
	if problem != nil {
		return Point{}, &Result{Status: driver.StatusBadConfigurationError, Message: problem.Error()}
	}
	resolved.Name = info.Name
	return PointOf(&resolved), nil
}

func wholeArray(message string) *Result {
	return &Result{Status: driver.StatusBadNotReadable, Message: message, WholeArray: true}
}
