// Package channels reads the channels of an IOModule's device from the probe that discovered them (requirements P-06, P-12).
package channels

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"unicode"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/utils/clock"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	physicalclient "github.com/fieldplane/fieldplane/generated/clientset/versioned/typed/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/device/protocol"
	"github.com/fieldplane/fieldplane/pkg/device/reading"
	"github.com/fieldplane/fieldplane/pkg/driver"
	"github.com/fieldplane/fieldplane/pkg/pki/authority"
	"github.com/fieldplane/fieldplane/pkg/plantconfig"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/probeclient"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
	"github.com/fieldplane/fieldplane/pkg/util/texts"
)

// retryAfter is the Retry-After of errors in seconds.
const retryAfter = 5

// maxToken limits the length of a continue token.
const maxToken = 1024

// Ask requests a page of an IOModule's channels from the probe of a namespace at an address (host:port).
type Ask func(ctx context.Context, namespace, address, module string, query probeapi.ChannelQuery) (*probeapi.ChannelPage, error)

// AskProbes returns an Ask that uses mutual TLS with the controllers' certificate. It accepts only probes of the namespace.
func AskProbes(controllers *authority.ControllerClient, dial wire.Dial, c clock.Clock) Ask {
	return func(ctx context.Context, namespace, address, module string, query probeapi.ChannelQuery) (*probeapi.ChannelPage, error) {
		client := probeclient.New(address, namespace, wire.CredentialsOf(controllers, namespace), dial, c)
		return client.Channels(ctx, module, query)
	}
}

// Objects reads DeviceProfiles for descriptions and simulations, and Units for diagnoses.
type Objects interface {
	physicalclient.DeviceProfilesGetter
	physicalclient.UnitsGetter
}

// Reader reads pages of channels. All its errors are API errors for the user.
type Reader struct {
	pods    corev1client.PodsGetter
	objects Objects
	index   *plantconfig.Index
	ask     Ask
	limiter *limiter
}

// NewReader returns a reader that finds probes through their pods.
func NewReader(pods corev1client.PodsGetter, objects Objects, index *plantconfig.Index, ask Ask) *Reader {
	return &Reader{pods: pods, objects: objects, index: index, ask: ask, limiter: newLimiter()}
}

// Page returns a page of the channels of an IOModule. With query.Quirks, it returns the result of a diagnosis of the device instead.
func (r *Reader) Page(ctx context.Context, module *physical.IOModule, query probeapi.ChannelQuery) (*physical.IOModuleChannels, error) {
	if module.Spec.Protocol == physical.ProtocolSimulation {
		if query.Quirks {
			return &physical.IOModuleChannels{}, nil
		}
		return r.simulated(ctx, module, query)
	}
	address, err := r.probe(ctx, module)
	if err != nil {
		return nil, err
	}
	release, ok := r.limiter.acquire(module.Namespace)
	if !ok {
		return nil, apierrors.NewTooManyRequests("too many requests for channels at once; try again later", retryAfter)
	}
	defer release()
	if query.Quirks {
		return r.diagnose(ctx, module, address)
	}
	page, err := r.ask(ctx, module.Namespace, address, string(module.UID), query)
	if err == nil && len(page.Continue) > maxToken {
		err = errors.New("its continue token is invalid")
	}
	if err != nil {
		return nil, apiError(ctx, module, err)
	}
	return r.convertPage(ctx, module, query, page), nil
}

// convertPage converts the response of a probe to the API type. It limits the number of channels and the length of their texts, because
// users who can edit the namespace control the probe's pod.
func (r *Reader) convertPage(
	ctx context.Context, module *physical.IOModule, query probeapi.ChannelQuery, page *probeapi.ChannelPage,
) *physical.IOModuleChannels {
	out := &physical.IOModuleChannels{
		DiscoveredAt: &metav1.Time{Time: page.DiscoveredAt},
		Truncated:    page.Truncated,
		Items:        make([]physical.ModuleChannel, 0, min(len(page.Items), query.Limit)),
	}
	// Take the descriptions from the spec, because the probe has none. Ignore a missing profile: the IOModule already reports that, and
	// here only its descriptions are lost.
	spec, _ := r.specOf(ctx, module)
	descriptions := make(map[string]string, len(spec.Channels))
	for i := range spec.Channels {
		descriptions[spec.Channels[i].Name] = spec.Channels[i].Description
	}
	for i, info := range page.Items[:min(len(page.Items), query.Limit)] {
		c := channel(module, info)
		if info.Declared {
			c.Description = descriptions[info.Name]
		}
		if query.Values && i < len(page.Values) {
			addValue(&c, page.Values[i])
		}
		out.Items = append(out.Items, c)
	}
	out.Continue = page.Continue
	if page.Continue != "" && page.Remaining > 0 {
		out.RemainingItemCount = new(int64(page.Remaining))
	}
	return out
}

// probe returns the address of the probe that measures an IOModule.
func (r *Reader) probe(ctx context.Context, module *physical.IOModule) (string, error) {
	name := module.Status.ProbePodName
	if name == "" {
		return "", unavailable(module, "no probe measures it yet")
	}
	pod, err := r.pods.Pods(module.Namespace).Get(ctx, name, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return "", unavailable(module, "its probe, pod "+name+", no longer exists")
	case err != nil && ctx.Err() != nil:
		return "", apierrors.NewTimeoutError("timeout while reading the probe's pod", retryAfter)
	case err != nil:
		return "", apierrors.NewServiceUnavailable(fmt.Sprintf("the probe's pod could not be read: %v", err))
	case !isServing(pod):
		return "", unavailable(module, "its probe, pod "+name+", is not running")
	}
	return net.JoinHostPort(pod.Status.PodIP, strconv.Itoa(probeapi.Port)), nil
}

// isServing reports whether the pod of a probe can accept connections.
func isServing(pod *corev1.Pod) bool {
	started := pod.Status.Phase == corev1.PodRunning && pod.Status.PodIP != ""
	return started && pod.DeletionTimestamp == nil
}

func unavailable(module *physical.IOModule, reason string) error {
	text := fmt.Sprintf("cannot read the channels of iomodule %s: %s", module.Name, reason)
	if status := module.Status; status.Reason != "" {
		text += fmt.Sprintf("; the IOModule is %s (%s): %s", status.State, status.Reason, status.Message)
	}
	return apierrors.NewServiceUnavailable(text)
}

// apiError returns the API error for an error of the probe.
func apiError(ctx context.Context, module *physical.IOModule, err error) error {
	var refused *wire.Error
	switch {
	case errors.As(err, &refused):
		switch refused.Reason {
		case wire.ErrorExpired:
			return apierrors.NewResourceExpired("the channels were discovered again since the first page; start again without continue")
		case wire.ErrorInvalid:
			return apierrors.NewBadRequest(sanitize(refused.Message))
		}
		return unavailable(module, "its probe reports: "+sanitize(refused.Message))
	case ctx.Err() != nil, errors.Is(err, context.DeadlineExceeded):
		return apierrors.NewTimeoutError("the IOModule's probe did not respond in time", retryAfter)
	}
	return unavailable(module, "its probe does not respond: "+sanitize(err.Error()))
}

// specOf returns the specification of an IOModule with its profile. After an error, it returns the IOModule's own.
func (r *Reader) specOf(ctx context.Context, module *physical.IOModule) (*physical.IOModuleSpec, error) {
	name := plantconfig.ProfileName(&module.Spec)
	if name == "" {
		return &module.Spec, nil
	}
	profile, err := r.objects.DeviceProfiles(module.Namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return &module.Spec, unavailable(module, fmt.Sprintf("its DeviceProfile %s cannot be read: %v", name, err))
	}
	return plantconfig.SpecWithProfile(&module.Spec, &profile.Spec), nil
}

// addValue adds a value to its channel. A probe's texts are limited like all others.
func addValue(c *physical.ModuleChannel, value reading.Result) {
	c.Message = cmp.Or(c.Message, sanitize(value.Message))
	if value.WholeArray {
		return
	}
	if value.Value != nil {
		c.Value = new(sanitize(*value.Value))
	}
	c.Text = sanitize(value.Text)
	c.Status = value.Status.String()
	c.Quality = physical.QualityBad
	switch {
	case value.Status.Good():
		c.Quality = physical.QualityGood
	case value.Status.Uncertain():
		c.Quality = physical.QualityUncertain
	}
}

// sourceOf returns who describes a channel.
func sourceOf(module *physical.IOModule, info driver.ChannelInfo) physical.ChannelSource {
	switch {
	case !info.Declared:
		return physical.ChannelFromDevice
	case module.Spec.ProfileRef == nil:
		return physical.ChannelFromModule
	case slices.ContainsFunc(module.Spec.Channels, func(c physical.Channel) bool { return c.Name == info.Name }):
		return physical.ChannelFromModule
	default:
		return physical.ChannelFromProfile
	}
}

func channel(module *physical.IOModule, info driver.ChannelInfo) physical.ModuleChannel {
	out := physical.ModuleChannel{
		Name:            sanitize(info.Name),
		Address:         info.Address,
		DataType:        physical.DataType(sanitize(string(info.DataType))),
		DeviceType:      sanitize(info.DeviceType),
		Count:           int32(min(max(info.Count, 0), 1<<30)),
		Access:          physical.Access(sanitize(string(info.Access))),
		EngineeringUnit: sanitize(info.Unit),
		Source:          sourceOf(module, info),
		Problem:         sanitize(string(info.Problem)),
		Message:         sanitize(info.Message),
	}
	if info.DataType == driver.String && protocol.Of(&module.Spec).Memory != nil {
		// Over Modbus and S7, the declared count is the size of one string.
		out.Count = 1
	}
	if info.Range != nil {
		out.Range = &physical.ValueRange{Low: &info.Range.Low, High: &info.Range.High}
	}
	return out
}

// sanitize limits a probe's text to 1024 bytes, and replaces its control characters. A shortened text ends with "…".
func sanitize(raw string) string {
	const limit = 1024
	printable := strings.Map(func(r rune) rune {
		if !unicode.IsGraphic(r) {
			return unicode.ReplacementChar
		}
		return r
	}, raw[:min(len(raw), limit+1)])
	return texts.ShortenBytes(printable, limit)
}
