package runtimeclient

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/utils/clock"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/pki/authority"
	"github.com/fieldplane/fieldplane/pkg/podapi/runtimeapi"
	"github.com/fieldplane/fieldplane/pkg/podapi/wire"
)

// noRetryAfter leaves the header Retry-After out of a timeout error.
const noRetryAfter = 0

// TagClient is a client of a runtime, such as *Client.
type TagClient interface {
	Tags(ctx context.Context, query runtimeapi.TagQuery) (*runtimeapi.TagList, error)
	WatchTags(ctx context.Context, patterns []string, handle func(runtimeapi.TagEvent) error) error
	WriteTags(ctx context.Context, writes runtimeapi.WriteRequest) (*runtimeapi.WriteResponse, error)
}

var _ TagClient = &Client{}

// Dial returns a client of the runtime at an address (host:port) in a namespace.
type Dial func(namespace, address string) TagClient

// DialRuntimes returns a Dial that uses mutual TLS with the controllers' certificate. It accepts only runtimes of the namespace.
func DialRuntimes(controllers *authority.ControllerClient, dial wire.Dial, c clock.Clock) Dial {
	return func(namespace, address string) TagClient {
		return New(address, namespace, wire.CredentialsOf(controllers, namespace), dial, c)
	}
}

// Runtimes reads and writes the tags of Units for the registry, through the runtimes of the Units.
type Runtimes struct {
	pods corev1client.PodsGetter
	dial Dial
}

// NewRuntimes returns Runtimes that find a runtime through its pod.
func NewRuntimes(pods corev1client.PodsGetter, dial Dial) *Runtimes {
	return &Runtimes{pods: pods, dial: dial}
}

// Tags returns the tags of a Unit that a query selects, with their values.
func (r *Runtimes) Tags(ctx context.Context, unit *physical.Unit, query runtimeapi.TagQuery) (*runtimeapi.TagList, error) {
	client, err := r.client(ctx, unit)
	if err != nil {
		return nil, err
	}
	list, err := client.Tags(ctx, query)
	if err != nil {
		return nil, apiError(ctx, unit, err)
	}
	if err := checkUnit(unit, list.Runtime); err != nil {
		return nil, err
	}
	return list, nil
}

// FollowTags calls handle with the tags that the patterns select, then with changes and heartbeats. It returns a non-nil error when handle
// fails, the runtime no longer sends or has another Unit, or ctx ends.
func (r *Runtimes) FollowTags(ctx context.Context, unit *physical.Unit, patterns []string, handle func(runtimeapi.TagEvent) error) error {
	client, err := r.client(ctx, unit)
	if err != nil {
		return err
	}
	err = client.WatchTags(ctx, patterns, func(event runtimeapi.TagEvent) error {
		if err := checkUnit(unit, event.Runtime); err != nil {
			return err
		}
		return handle(event)
	})
	if status, ok := errors.AsType[*apierrors.StatusError](err); ok {
		return status
	}
	if refused, ok := errors.AsType[*wire.Error](err); ok && refused.Reason == wire.ErrorBusy {
		const retryAfterSeconds = 5
		message := fmt.Sprintf("Unit %s has %d watches of tags, which is the limit: end some, or use spec.publish",
			unit.Name, wire.MaxWatches)
		return apierrors.NewTooManyRequests(message, retryAfterSeconds)
	}
	if response, ok := errors.AsType[*wire.StatusError](err); ok && response.Code == http.StatusNotFound {
		return unreachable(unit, "it is too old for watches of tags; get the tags without a watch until the runtime is replaced")
	}
	return apiError(ctx, unit, err)
}

// Reach returns nil if the Unit has a running runtime.
func (r *Runtimes) Reach(ctx context.Context, unit *physical.Unit) error {
	_, err := r.client(ctx, unit)
	return err
}

// WriteTags writes values and returns the result of each.
func (r *Runtimes) WriteTags(ctx context.Context, unit *physical.Unit, writes []runtimeapi.TagWrite) []runtimeapi.WriteResult {
	client, err := r.client(ctx, unit)
	if err != nil {
		return resultForAll(writes, runtimeapi.WriteResult{Message: err.Error()})
	}
	request := runtimeapi.WriteRequest{UID: string(unit.UID), Revision: runtimeapi.RevisionOf(unit), Writes: writes}
	response, err := client.WriteTags(ctx, request)
	var (
		refused *wire.Error
		notSent *wire.ConnectError
	)
	switch {
	case err == nil:
		return response.Results
	case errors.As(err, &refused):
		return resultForAll(writes, runtimeapi.WriteResult{Message: "the runtime refused the request: " + refused.Message})
	case errors.As(err, &notSent):
		return resultForAll(writes, runtimeapi.WriteResult{Message: "cannot reach the runtime: " + notSent.Error()})
	}
	return resultForAll(writes, runtimeapi.WriteResult{Uncertain: true, Message: "no response from the runtime: " + err.Error()})
}

func resultForAll(writes []runtimeapi.TagWrite, result runtimeapi.WriteResult) []runtimeapi.WriteResult {
	results := make([]runtimeapi.WriteResult, 0, len(writes))
	for _, write := range writes {
		result.TagKey = write.TagKey
		results = append(results, result)
	}
	return results
}

// client returns a client of the Unit's runtime.
func (r *Runtimes) client(ctx context.Context, unit *physical.Unit) (TagClient, error) {
	name := unit.Status.RuntimePodName
	if name == "" {
		return nil, unreachable(unit, "it does not exist yet")
	}
	pod, err := r.pods.Pods(unit.Namespace).Get(ctx, name, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return nil, unreachable(unit, "its pod "+name+" no longer exists")
	case err != nil && ctx.Err() != nil:
		return nil, apierrors.NewTimeoutError("timeout while reading the pod of the Unit's runtime", noRetryAfter)
	case err != nil:
		return nil, apierrors.NewServiceUnavailable(fmt.Sprintf("cannot read the pod of the runtime of unit %s: %v", unit.Name, err))
	case !isServing(pod):
		return nil, unreachable(unit, "its pod "+name+" is not running")
	}
	return r.dial(unit.Namespace, net.JoinHostPort(pod.Status.PodIP, strconv.Itoa(runtimeapi.Port))), nil
}

// isServing reports whether the pod of a runtime can accept connections.
func isServing(pod *corev1.Pod) bool {
	started := pod.Status.Phase == corev1.PodRunning && pod.Status.PodIP != ""
	return started && pod.DeletionTimestamp == nil
}

// checkUnit returns an error if the runtime still has a deleted Unit with the same name.
func checkUnit(unit *physical.Unit, runtime runtimeapi.RuntimeInfo) error {
	switch runtime.UID {
	case string(unit.UID):
		return nil
	case "":
		return unreachable(unit, "it has no configuration yet")
	}
	return unreachable(unit, "it still has the configuration of another Unit")
}

func apiError(ctx context.Context, unit *physical.Unit, err error) error {
	var refused *wire.Error
	switch {
	case errors.As(err, &refused) && refused.Code == http.StatusBadRequest:
		return apierrors.NewBadRequest(refused.Message)
	case refused != nil:
		return unreachable(unit, "it reports: "+refused.Message)
	case ctx.Err() != nil, errors.Is(err, context.DeadlineExceeded):
		return apierrors.NewTimeoutError("the Unit's runtime did not respond in time", noRetryAfter)
	}
	return unreachable(unit, "it does not respond: "+err.Error())
}

func unreachable(unit *physical.Unit, reason string) error {
	return apierrors.NewServiceUnavailable(fmt.Sprintf("cannot reach the runtime of unit %s: %s", unit.Name, reason))
}
